import type { WebhookTestResult } from '../../../sdk/javascript/src/generated/paths.ts'
import { formatDuration } from '../lib/format.ts'
import { Notice } from '../ui/status.tsx'
import { Code } from '../ui/values.tsx'
import { type Audience, explainFailure } from './explain-failure.ts'

/** The receiver's response to a test event, or the reason why there was none. */
export function TestResult({
  of,
  audience,
}: {
  readonly of: WebhookTestResult
  readonly audience: Audience
}) {
  const isDelivered = of.state === 'delivered'
  const [title, text] = isDelivered
    ? ['The receiver accepted the event', `HTTP ${of.status} after ${formatDuration(of.duration_ms)}.`]
    : explainFailure(of, audience)
  return (
    <>
      <Notice tone={isDelivered ? 'good' : 'bad'} title={title}>
        {text}
      </Notice>
      {of.response && <Code label="response body" text={of.response} isJson />}
    </>
  )
}
