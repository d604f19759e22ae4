import { createRoot } from 'react-dom/client';
import { App } from './shell/app';
import { SignIn } from './shell/sign-in';
import { restoreTheme } from './shell/theme';

restoreTheme();
createRoot(document.getElementById('root')!).render(
  <SignIn>
    <App />
  </SignIn>,
);
