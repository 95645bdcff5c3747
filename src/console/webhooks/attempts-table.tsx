import type { ComponentChildren } from 'preact'
import type { AttemptPage, WebhookAttempt } from '../../../sdk/javascript/src/generated/paths.ts'
import { formatCount, formatDuration, ifKnown } from '../lib/format.ts'
import { bindParameter, href, parameter, route } from '../lib/router.ts'
import { type Query, useFilledPage, useQuery } from '../lib/use-query.ts'
import { Segmented } from '../ui/fields.tsx'
import { Properties } from '../ui/layout.tsx'
import { Badge, Empty, Loaded } from '../ui/status.tsx'
import { type Column, Filter, PagedTable } from '../ui/table.tsx'
import { Code, Time } from '../ui/values.tsx'
import { type Audience, explainFailure, isFailure } from './explain-failure.ts'

/** The tone of each kind of history entry, its label, and its label for customers if that differs. */
const RESULTS = {
  delivered: ['good', 'Delivered'],
  failed: ['bad', 'Failed'],
  throttled: ['warning', 'Throttled'],
  gone: ['bad', 'Gone'],
  dead: ['bad', 'Dead-lettered', 'Out of retries'],
  opened: ['warning', 'Circuit breaker opened'],
  closed: ['info', 'Circuit breaker closed'],
  missed: ['bad', 'Missed'],
  disabled: ['bad', 'Webhook disabled', 'Endpoint disabled'],
} as const
const PAGE_SIZE = 25
const FILTERS = ['failed', 'dead', 'delivered'] as const
/** A row shows this many first and last characters of a long message ID. Generated IDs differ at the end. */
const ID_HEAD = 4
const ID_TAIL = 12

/** The filters and position of a list of delivery attempts. */
export interface AttemptSearch {
  readonly cursor?: string
  readonly limit?: number
  readonly message?: string
  readonly state?: (typeof FILTERS)[number]
}

/** The request of a delivery attempt, rebuilt from its record. Null if that record was deleted. */
export interface AttemptRequest {
  readonly request: {
    readonly headers: Readonly<Record<string, string>>
    readonly body: string
    readonly is_truncated: boolean
  } | null
}

interface AttemptsProps {
  readonly audience: Audience
  readonly query: Query<AttemptPage>
  /** Explains how to cause the first delivery. */
  readonly hint: ComponentChildren
  /** The columns after the response. */
  readonly columns: readonly (Column<WebhookAttempt> | false)[]
  readonly loadRequest: (attempt: WebhookAttempt, signal: AbortSignal) => Promise<{ data: AttemptRequest }>
  /** Renders the button that sends a message again. */
  readonly resend: (webhook: string, message: string) => ComponentChildren
}

/** Returns the search that the controls of `AttemptsTable` have stored in the URL. */
export function attemptSearch(): AttemptSearch {
  const cursor = parameter('cursor')
  const message = parameter('filter').trim()
  const state = FILTERS.find((each) => each === parameter('state'))
  return { ...(cursor && { cursor }), ...(message && { message }), ...(state && { state }) }
}

/**
 * Loads a page of attempts. The server searches for only a second per request, so a search continues
 * until the page is full or the history ends.
 * @param scope identifies whose attempts `load` returns, or is null to load nothing
 */
export function useAttemptPage(
  scope: string | null,
  search: AttemptSearch,
  load: (query: AttemptSearch, signal: AbortSignal) => Promise<{ readonly data: AttemptPage }>,
  isLive: boolean,
): Query<AttemptPage> {
  const query = scope === null ? null : { scope, limit: PAGE_SIZE, ...search }
  return useFilledPage(query, 'attempts', ({ scope: _, ...page }, signal) => load(page, signal), {
    debounceMs: search.message ? 300 : 0,
    ...(!isLive && { refreshMs: null }),
  })
}

/** A delivery history, newest first. A row expands to the request and the response. */
export function AttemptsTable(props: AttemptsProps) {
  const { audience, query, hint, columns, resend } = props
  const { message, state } = attemptSearch()
  const filters = Object.fromEntries(FILTERS.map((each) => [each, labelOf(each, audience)]))
  return (
    <>
      <div class="toolbar">
        <Filter label="Find by message ID" />
        <Segmented<string> label="Result" options={{ '': 'All', ...filters }} {...bindParameter('state')} />
      </div>
      <PagedTable
        label="Attempts"
        query={query}
        // For a customer, the notice about a failing endpoint explains the circuit breaker.
        rows={({ attempts }) => attempts.filter(({ type }) => audience === 'operator' || type !== 'breaker')}
        rowKey={({ id }) => id}
        empty={
          message || state ? (
            <Empty title="No attempts match">
              {message && (
                <p>
                  Enter the whole ID. A message is listed after its first attempt, until its attempts expire.
                </p>
              )}
            </Empty>
          ) : (
            <Empty title="No deliveries yet">
              <p>{hint}</p>
            </Empty>
          )
        }
        details={(attempt) => <AttemptDetails {...props} attempt={attempt} />}
        columns={[
          { header: 'Time', cell: ({ at }) => <Time value={at} isRelative={audience === 'customer'} /> },
          { header: 'Result', cell: (attempt) => resultBadge(attempt, audience) },
          (query.data?.attempts ?? []).some((each) => each.event_type) && {
            header: 'Event type',
            cell: (attempt) => attempt.event_type,
          },
          audience === 'customer' && {
            header: 'Message',
            cell: ({ message }) => message && <code title={message}>{shortId(message)}</code>,
          },
          { header: 'Response', kind: 'fill', cell: (attempt) => summaryOf(attempt, audience) },
          ...columns,
          { header: 'Attempt', kind: 'number', cell: ({ attempt }) => attempt },
        ]}
        rowActions={({ webhook, message }) => message && resend(webhook, message)}
      />
    </>
  )
}

function shortId(id: string): string {
  return id.length > ID_HEAD + ID_TAIL + 1 ? `${id.slice(0, ID_HEAD)}…${id.slice(-ID_TAIL)}` : id
}

function labelOf(result: keyof typeof RESULTS, audience: Audience): string {
  const [, label, customerLabel = label] = RESULTS[result]
  return audience === 'operator' ? label : customerLabel
}

function resultBadge({ state, type }: WebhookAttempt, audience: Audience) {
  const result = state ?? (type as 'missed' | 'disabled')
  return <Badge tone={RESULTS[result][0]}>{labelOf(result, audience)}</Badge>
}

function summaryOf({ status, response, error, count, reason }: WebhookAttempt, audience: Audience) {
  if (status !== undefined)
    return (
      <>
        {status} <span class="muted">{response}</span>
      </>
    )
  if (count !== undefined)
    // The count includes the events of other tenants.
    return `${audience === 'operator' ? formatCount(count, 'record') : 'Events may have been'} deleted before delivery`
  return error === undefined ? reason : explainFailure({ error }, audience)[0]
}

function AttemptDetails(props: AttemptsProps & { readonly attempt: WebhookAttempt }) {
  const { attempt, audience, loadRequest, resend } = props
  const { id, type, webhook, message, at, next, status, response } = attempt
  const isRequest = type === 'attempt'
  const query = useQuery(isRequest ? [id] : null, (signal) => loadRequest(attempt, signal), {
    refreshMs: null,
  })
  const search = { tab: parameter('tab'), filter: message }
  return (
    <>
      <Properties
        of={{
          Time: <Time value={at} withMs />,
          Problem: isFailure(attempt) && explainFailure(attempt, audience).join('. '),
          'Message ID': message && <a href={href(route.value.segments, search)}>{message}</a>,
          Attempt: attempt.attempt,
          Duration: ifKnown(attempt.duration_ms, formatDuration),
          'Retry due': next && <Time value={next} isRelative />,
        }}
      />
      {message && <div class="narrow-only">{resend(webhook, message)}</div>}
      {isRequest && (
        <div class="columns">
          <div class="stack compact">
            <strong>Request</strong>
            <Loaded query={query}>{({ request }) => <Request request={request} />}</Loaded>
          </div>
          <div class="stack compact">
            <strong>Response</strong>
            <p>{status === undefined ? 'There was no response.' : `HTTP ${status}`}</p>
            {response && <Code label="response body" text={response} isJson />}
          </div>
        </div>
      )}
    </>
  )
}

function Request({ request }: AttemptRequest) {
  if (request === null) return <p class="muted">The event is no longer stored.</p>
  const headers = Object.entries(request.headers).map(([name, value]) => `${name}: ${value}`)
  return (
    <>
      <Code label="request headers" text={headers.join('\n')} />
      <Code label="request body" text={request.body} isJson />
      <p class="muted small">
        This request is rebuilt with the current settings. If they were edited after the attempt, the request
        that was sent may differ. Signatures and credentials are hidden.{' '}
        {request.is_truncated && 'Only the start of the body is shown.'}
      </p>
    </>
  )
}
