import type { Webhook } from '../../../../sdk/javascript/src/generated/paths.ts'
import { Badge } from '../../ui/status.tsx'

/** The health of a webhook. `GET /v1/webhooks?only=failing` lists those with a red badge. */
export function WebhookStatus({ webhook: { state } }: { readonly webhook: Webhook }) {
  if (state.reason === 'paused') return <Badge>Paused</Badge>
  if (state.reason !== null)
    return <Badge tone="bad">{state.status === 'disabled' ? 'Disabled' : 'Blocked'}</Badge>
  if (state.failing_since !== null) return <Badge tone="bad">Failing</Badge>
  if (state.throttled_until) return <Badge tone="warning">Throttled</Badge>
  if (state.missing_topics.length > 0) return <Badge tone="warning">Topic missing</Badge>
  return <Badge tone="good">Active</Badge>
}
