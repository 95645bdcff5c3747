import { useMemo } from 'preact/hooks'
import type { Webhook, WebhookAttempt } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatCount, formatDuration, ifKnown } from '../../lib/format.ts'
import { useAllowed, useMissingPermission } from '../../lib/permissions.ts'
import { bindParameter, href, parameter } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { Segmented } from '../../ui/fields.tsx'
import { Properties } from '../../ui/layout.tsx'
import { Badge, Empty } from '../../ui/status.tsx'
import { Filter, listParameters, PagedTable } from '../../ui/table.tsx'
import { Code, Time } from '../../ui/values.tsx'
import { explainFailure } from './explain-failure.ts'
import { Resend } from './webhook-actions.tsx'

/**
 * How long the console keeps polling a webhook's delivery attempts after its delivery counts change, because
 * the broker logs attempts in batches.
 */
const SETTLE_MS = 10_000
const FILTERS = { '': 'All', failed: 'Failed', dead: 'Dead-lettered', delivered: 'Delivered' }
const RESULTS = {
  delivered: ['Delivered', 'good'],
  failed: ['Failed', 'bad'],
  throttled: ['Throttled', 'warning'],
  gone: ['Gone', 'bad'],
  dead: ['Dead-lettered', 'bad'],
  opened: ['Circuit breaker opened', 'warning'],
  closed: ['Circuit breaker closed', 'info'],
  missed: ['Missed', 'bad'],
  disabled: ['Webhook disabled', 'bad'],
} as const

interface Search {
  readonly cursor?: string
  readonly message?: string
  readonly state?: Exclude<keyof typeof FILTERS, ''>
}

/**
 * Loads a page of attempts. The broker scans a log that all webhooks share, so this polls only the newest
 * unfiltered page, and only while the webhook is sending.
 */
export function useAttempts({ id, state }: Webhook, limit: number, search: Search = {}) {
  const changedMs = useMemo(Date.now, [state.delivered, state.failed, state.dead, state.waiting])
  const isLive = !Object.values(search).some(Boolean) && Date.now() - changedMs < SETTLE_MS
  return useGet(
    '/v1/webhooks/{id}/attempts',
    useAllowed(['read', 'webhook', id]) ? { path: { id }, query: { ...search, limit } } : null,
    { debounceMs: search.message ? 300 : 0, ...(!isLive && { refreshMs: null }) },
  )
}

/** Returns whether a history entry is a delivery attempt that did not succeed. */
export function isFailure({ type, state }: WebhookAttempt): boolean {
  return type === 'attempt' && state !== 'delivered'
}

/** The delivery history of a webhook, newest first. */
export function Attempts({ webhook }: { readonly webhook: Webhook }) {
  const { filter: message, cursor } = listParameters()
  const state = parameter('state') as keyof typeof FILTERS
  const query = useAttempts(webhook, 25, { cursor, ...(message && { message }), ...(state && { state }) })
  const denial = useMissingPermission(['read', 'webhook', webhook.id])
  if (denial) return <Empty title={denial} />
  const topic = webhook.topics[0]!
  const next = query.data?.next
  return (
    <>
      <div class="toolbar">
        <Filter label="Find by message ID" />
        <Segmented<string> label="Result" options={FILTERS} {...bindParameter('state')} />
      </div>
      <PagedTable
        label="Attempts"
        query={query}
        rows={({ attempts }) => attempts}
        rowKey={({ at, type, state, topic, partition, offset }) =>
          [at, state ?? type, topic, partition, offset].join(' ')
        }
        empty={
          message || state || next ? (
            <Empty
              title={next ? 'No match yet. Select Next to search older attempts.' : 'No attempts match'}
            />
          ) : (
            <Empty title="No deliveries yet">
              <p>
                Produce a record to <a href={href(['topics', topic])}>{topic}</a> to see its delivery here.
              </p>
            </Empty>
          )
        }
        details={(attempt) => <AttemptDetails attempt={attempt} />}
        columns={[
          { header: 'Time', cell: ({ at }) => <Time value={at} /> },
          { header: 'Result', cell: resultBadge },
          { header: 'Response', kind: 'fill', cell: summaryOf },
          { header: 'Record', cell: recordLink },
          { header: 'Attempt', kind: 'number', cell: ({ attempt }) => attempt },
          { header: 'Duration', kind: 'number', cell: (row) => ifKnown(row.duration_ms, formatDuration) },
        ]}
        rowActions={({ message }) => message && <Resend id={webhook.id} message={message} />}
      />
    </>
  )
}

function resultBadge({ state, type }: WebhookAttempt) {
  const [label, tone] = RESULTS[state ?? (type as 'missed' | 'disabled')]
  return <Badge tone={tone}>{label}</Badge>
}

function summaryOf({ status, response, error, count, reason }: WebhookAttempt) {
  if (status !== undefined)
    return (
      <>
        {status} <span class="muted">{response}</span>
      </>
    )
  if (count !== undefined) return `${formatCount(count, 'record')} deleted before delivery`
  return error === undefined ? reason : explainFailure({ error })[0]
}

function recordLink({ topic, partition, offset }: WebhookAttempt) {
  if (offset === undefined) return topic
  return (
    <a href={href(['topics', topic!, 'records', partition!, offset])}>
      {topic}:{partition}@{offset}
    </a>
  )
}

function AttemptDetails({ attempt }: { readonly attempt: WebhookAttempt }) {
  const { webhook, message, at, next, response } = attempt
  return (
    <Properties
      of={{
        Time: <Time value={at} withMs />,
        Problem: isFailure(attempt) && explainFailure(attempt).join('. '),
        'Message ID': message && <a href={href(['webhooks', webhook], { filter: message })}>{message}</a>,
        'Retry due': next && <Time value={next} isRelative />,
        'Response body': response && <Code label="response body" text={response} isJson />,
      }}
    />
  )
}
