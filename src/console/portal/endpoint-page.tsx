import { useState } from 'preact/hooks'
import type { AttemptPage } from '../../../sdk/javascript/src/generated/paths.ts'
import { hasStatus } from '../lib/api.ts'
import { href } from '../lib/router.ts'
import { Card, Page } from '../ui/layout.tsx'
import { Badge, Loaded, Notice } from '../ui/status.tsx'
import { Code, Time } from '../ui/values.tsx'
import { explainFailure, isFailure } from '../webhooks/explain-failure.ts'
import { MissedNotice } from '../webhooks/missed-notice.tsx'
import { ThrottledNotice } from '../webhooks/throttled-notice.tsx'
import { Deliveries } from './deliveries.tsx'
import {
  DeleteEndpoint,
  PauseOrResume,
  ReplayFailures,
  RotateSecret,
  SaveEndpoint,
  SendTest,
} from './endpoint-actions.tsx'
import { type Endpoint, type Link, usePortal } from './portal-api.ts'

const STOP_REASONS = {
  paused: ['Delivery is paused', 'New events wait until you resume the endpoint.'],
  gone: ['Disabled after an HTTP 410 (Gone) response', 'Correct the URL, then resume the endpoint.'],
  failing: ['Disabled after failing for too long', 'Fix the receiver, then resume the endpoint.'],
  dead_letters_full: [
    'Disabled because too many events are undelivered',
    'Fix the receiver, resume the endpoint, then replay the failures.',
  ],
  unavailable: ['Delivery is on hold', 'The cause is not your receiver. Contact support if this continues.'],
} as const

interface Props {
  readonly endpoint: Endpoint
}

/** The health of an endpoint. */
export function EndpointStatus({ endpoint: { status, reason, failing_since } }: Props) {
  if (reason === 'unavailable') return <Badge tone="warning">On hold</Badge>
  if (status === 'paused') return <Badge>Paused</Badge>
  if (status === 'disabled') return <Badge tone="bad">Disabled</Badge>
  return failing_since === null ? <Badge tone="good">Active</Badge> : <Badge tone="bad">Failing</Badge>
}

/** The view of one endpoint. It starts with the reason for any failure. */
export function EndpointPage({ id, link }: { readonly id: string; readonly link: Link }) {
  const query = usePortal<Endpoint>(['endpoints', id])
  const { data: endpoint } = query
  const parents = [['Endpoints', href([])]] as const
  if (hasStatus(query.error, 404))
    return (
      <Page title="Endpoint not found" parents={parents}>
        <Notice>This endpoint does not exist. It may have been deleted.</Notice>
      </Page>
    )
  return (
    <Page
      title={endpoint?.url ?? 'Endpoint'}
      parents={parents}
      status={endpoint && <EndpointStatus endpoint={endpoint} />}
      description={endpoint?.description}
      actions={
        endpoint && (
          <>
            <SendTest endpoint={endpoint} link={link} />
            <ReplayFailures id={id} />
            <PauseOrResume endpoint={endpoint} />
            <SaveEndpoint link={link} saved={endpoint} />
            <DeleteEndpoint endpoint={endpoint} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {(endpoint) => (
          <>
            {endpoint.reason && (
              <Notice
                tone={endpoint.reason === 'paused' ? 'neutral' : 'bad'}
                title={STOP_REASONS[endpoint.reason][0]}
              >
                {STOP_REASONS[endpoint.reason][1]}
              </Notice>
            )}
            {!endpoint.reason && endpoint.throttled_until && (
              <ThrottledNotice until={endpoint.throttled_until}>
                <PauseOrResume endpoint={{ ...endpoint, reason: 'paused' }} />
              </ThrottledNotice>
            )}
            {endpoint.missed && <MissedNotice missed={endpoint.missed} />}
            {endpoint.failing_since && <LatestFailure endpoint={endpoint} />}
            <div class="columns">
              <Card title="Event types">
                <div class="row">
                  {endpoint.event_types.length === 0 && 'All events, including types that are added later.'}
                  {endpoint.event_types.map((type) => (
                    <code key={type} class="badge" data-tone="neutral">
                      {type}
                    </code>
                  ))}
                </div>
              </Card>
              <SigningSecret endpoint={endpoint} />
            </div>
            <Deliveries of={endpoint} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function LatestFailure({ endpoint: { id, failing_since, reason, waiting } }: Props) {
  const failure = usePortal<AttemptPage>(['attempts'], { endpoint: id, limit: 5 }).data?.attempts.find(
    isFailure,
  )
  const [cause, advice] = failure
    ? explainFailure(failure, 'customer')
    : ['Requests are failing', 'Check the receiver.']
  return (
    <Notice tone="bad" title={cause}>
      Failing since <Time value={failing_since!} />. {advice} After the fix, replay the failures.
      {waiting !== 0 && reason === null && (
        <p>Waiting messages are sent automatically. Delivery slows down while requests keep failing.</p>
      )}
    </Notice>
  )
}

function SigningSecret({ endpoint: { id, old_secret_expires } }: Props) {
  const [isShown, setShown] = useState(false)
  const query = usePortal<{ secret: string }>(
    isShown ? ['endpoints', id, 'secret'] : null,
    {},
    { refreshMs: null },
  )
  return (
    <Card
      title="Signing secret"
      actions={
        <>
          <button type="button" onClick={() => setShown(!isShown)}>
            {isShown ? 'Hide' : 'Show'}
          </button>
          <RotateSecret id={id} />
        </>
      }
    >
      {isShown && (
        <Loaded query={query}>{({ secret }) => <Code label="signing secret" text={secret} />}</Loaded>
      )}
      <p class="muted">Verify each request with this secret, for example with a Standard Webhooks library.</p>
      {old_secret_expires && (
        <p>
          The old secret also signs requests until <Time value={old_secret_expires} />.
        </p>
      )}
    </Card>
  )
}
