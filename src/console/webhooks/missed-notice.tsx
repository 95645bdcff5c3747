import { formatCount } from '../lib/format.ts'
import { formatTime } from '../lib/time-zone.ts'
import { Notice } from '../ui/status.tsx'

/** The events that an endpoint has missed. Only operators get `unread`, which includes those of other tenants. */
export interface Missed {
  readonly count: number
  readonly first_at: string | null
  readonly last_at: string | null
  readonly unread?: number
}

/** Shows how many events were deleted without a delivery or a dead letter, and from when they are. */
export function MissedNotice({ missed }: { readonly missed: Missed }) {
  const { count, first_at: first, last_at: last, unread = 0 } = missed
  return (
    <Notice tone="warning" title="Some events were missed">
      {first && last && (
        <p>
          {formatCount(count, 'event')} from {formatTime(first)} to {formatTime(last)} could not be kept for a
          replay.
        </p>
      )}
      {unread > 0 && (
        <p>
          Up to {formatCount(unread, 'event')} were deleted before the webhook read them, or removed with
          their topic.
        </p>
      )}
    </Notice>
  )
}
