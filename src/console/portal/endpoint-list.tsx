import { ChevronRight } from 'lucide'
import { formatCount } from '../lib/format.ts'
import { href } from '../lib/router.ts'
import { Icon } from '../ui/icon.tsx'
import { Card, Page } from '../ui/layout.tsx'
import { Empty, Loaded } from '../ui/status.tsx'
import { Deliveries } from './deliveries.tsx'
import { SaveEndpoint } from './endpoint-actions.tsx'
import { EndpointStatus } from './endpoint-page.tsx'
import { type Endpoint, type Link, usePortal } from './portal-api.ts'

/** The most event types that the list names for one endpoint. */
const NAMED_TYPES_MAX = 3

/** The portal's first view: the tenant's endpoints, and the deliveries to all of them. */
export function EndpointList({ link }: { readonly link: Link }) {
  const query = usePortal<{ endpoints: Endpoint[] }>(['endpoints'])
  const count = query.data?.endpoints.length ?? 0
  return (
    <Page
      title="Endpoints"
      description="Each event is sent to your endpoints as a signed POST request. Failed requests are retried."
      actions={<SaveEndpoint link={link} isFull={count >= link.endpoints_max} />}
    >
      <Loaded query={query}>
        {({ endpoints }) =>
          count === 0 ? (
            <Empty title="No endpoints yet">
              <p>Add the URL at which your server receives events.</p>
            </Empty>
          ) : (
            <>
              <Card title={formatCount(count, 'endpoint')}>
                <ul class="endpoints stack compact">
                  {endpoints.map((endpoint) => (
                    <EndpointItem key={endpoint.id} endpoint={endpoint} />
                  ))}
                </ul>
              </Card>
              <Deliveries of={endpoints} />
            </>
          )
        }
      </Loaded>
    </Page>
  )
}

function EndpointItem({ endpoint }: { readonly endpoint: Endpoint }) {
  const { id, url, description, event_types: types } = endpoint
  const events = types.length > NAMED_TYPES_MAX ? formatCount(types.length, 'event type') : types.join(', ')
  return (
    <li>
      <a href={href(['endpoints', id])}>
        <div>
          <strong>{url}</strong>
          <p class="muted small">{[description, events || 'All events'].filter(Boolean).join(' · ')}</p>
        </div>
        <EndpointStatus endpoint={endpoint} />
        <Icon of={ChevronRight} />
      </a>
    </li>
  )
}
