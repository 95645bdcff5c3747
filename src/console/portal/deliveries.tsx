import type { AttemptPage } from '../../../sdk/javascript/src/generated/paths.ts'
import { formatCount } from '../lib/format.ts'
import { href } from '../lib/router.ts'
import { Badge } from '../ui/status.tsx'
import {
  type AttemptRequest,
  AttemptsTable,
  attemptSearch,
  useAttemptPage,
} from '../webhooks/attempts-table.tsx'
import { Resend } from './endpoint-actions.tsx'
import { call, type Endpoint } from './portal-api.ts'

/** The delivery attempts of one endpoint, or of all the endpoints of the tenant. */
export function Deliveries({ of }: { readonly of: Endpoint | Endpoint[] }) {
  const search = attemptSearch()
  const all = Array.isArray(of) ? of : null
  const endpoint = Array.isArray(of) ? undefined : of.id
  const query = useAttemptPage(
    endpoint ?? '',
    search,
    (page, signal) => call<AttemptPage>('GET', ['attempts'], { query: { ...page, endpoint }, signal }),
    !search.cursor,
  )
  const counts = [of].flat().map((endpoint) => endpoint.waiting)
  const waiting = counts.reduce<number>((sum, count) => sum + (count ?? 0), 0)
  const endpointLink = (id: string) => {
    const url = all?.find((endpoint) => endpoint.id === id)?.url
    return url && <a href={href(['endpoints', id])}>{url.replace(/^https?:\/\//, '')}</a>
  }
  return (
    <>
      <div class="row">
        <h2>Deliveries</h2>
        {waiting > 0 && <Badge tone="warning">At least {formatCount(waiting, 'message')} waiting</Badge>}
        {waiting === 0 && counts.includes(null) && <Badge>Number of waiting messages unknown</Badge>}
      </div>
      <AttemptsTable
        audience="customer"
        query={query}
        hint="Each request appears here with its response. Test events are not listed."
        columns={[
          all !== null &&
            all.length > 1 && {
              header: 'Endpoint',
              kind: 'fill',
              cell: ({ webhook }) => endpointLink(webhook),
            },
        ]}
        loadRequest={({ webhook, id }, signal) =>
          call<AttemptRequest>('GET', ['endpoints', webhook, 'attempts', id], { signal })
        }
        resend={(id, message) => <Resend id={id} message={message} />}
      />
    </>
  )
}
