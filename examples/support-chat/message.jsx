// One message, with its photos, its tool calls and their approvals.
import { getToolName, isToolUIPart } from 'ai';

const STATES = {
  'approval-requested': 'Needs approval',
  'output-available': 'Done',
  'output-denied': 'Denied',
  'output-error': 'Failed',
};

/** @param {{ message: import('ai').UIMessage, onApproval: import('ai').ChatAddToolApproveResponseFunction }} props */
export function Message({ message: { role, parts, metadata }, onApproval }) {
  return (
    <article className={role} aria-label={role === 'user' ? 'You' : 'Support'}>
      {parts.map((part, at) =>
        isToolUIPart(part) ? (
          <Call key={at} part={part} onApproval={onApproval} />
        ) : part.type === 'file' ? (
          <img key={at} src={part.url} alt={part.filename ?? 'Photo'} />
        ) : (
          part.type === 'text' && <p key={at}>{part.text}</p>
        ),
      )}
      {role === 'assistant' && <small>{metadata ? `Answered by ${metadata.worker}` : 'Waiting…'}</small>}
    </article>
  );
}

/** @param {{ part: import('ai').ToolUIPart, onApproval: import('ai').ChatAddToolApproveResponseFunction }} props */
function Call({ part, onApproval }) {
  const { state, input, approval } = part;
  const action = getToolName(part) === 'refund' ? `Refund €${input?.euros ?? '…'} for` : 'Look up';
  return (
    <div className={`call ${state}`}>
      <b>
        {action} order {input?.order}
      </b>
      <span>{STATES[state] ?? 'Running…'}</span>
      {state === 'approval-requested' && (
        <div>
          <button className="primary" onClick={() => onApproval({ id: approval.id, approved: true })}>
            Approve
          </button>
          <button onClick={() => onApproval({ id: approval.id, approved: false })}>Deny</button>
        </div>
      )}
    </div>
  );
}
