// An embedding model that counts letters.
import { Embeddings } from '@langchain/core/embeddings';

class Letters extends Embeddings {
  embedQuery = (text: string) => Promise.resolve([...'xyz'].map((letter) => text.split(letter).length - 0.9));
  embedDocuments = (texts: string[]) => Promise.all(texts.map(this.embedQuery));
}

export const index = { dims: 3, embeddings: new Letters({}), fields: ['texts[*]'] };
