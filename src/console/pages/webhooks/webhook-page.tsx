import type { Webhook } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { useQuery } from '../../lib/use-query.ts'
import { withVersion } from '../../lib/versions.ts'
import { Card, Page, Properties, Stat, Stats, Tabs } from '../../ui/layout.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Table } from '../../ui/table.tsx'
import { Time } from '../../ui/values.tsx'
import { explainFailure, isFailure } from '../../webhooks/explain-failure.ts'
import { MissedNotice } from '../../webhooks/missed-notice.tsx'
import { ThrottledNotice } from '../../webhooks/throttled-notice.tsx'
import { Change } from '../definitions/definition-actions.tsx'
import { settingsOf } from '../definitions/definition-form.tsx'
import { Attempts, useAttempts } from './attempts.tsx'
import { Replay, RotateSecret, SaveWebhook, SendTest } from './webhook-actions.tsx'
import { WEBHOOK_FIELDS } from './webhook-fields.ts'
import { WebhookStatus } from './webhook-status.tsx'
import { TenantLink, TopicLinks } from './webhook-table.tsx'

const STOP_REASONS = {
  paused: ['Delivery is paused', 'Records wait in their topics until you resume the webhook.'],
  gone: ['Disabled after an HTTP 410 (Gone) response', 'Correct the URL, then resume the webhook.'],
  failing: ['Disabled after failing for too long', 'Fix the receiver, then resume the webhook.'],
  dead_letters_full: [
    'Disabled because its dead letters have reached their size limit',
    'Fix the receiver, redrive or delete the dead letters, then resume the webhook.',
  ],
  unauthorized: [
    'The owner lacks a permission',
    'Grant the permission, or edit the webhook to become its owner.',
  ],
  secrets_unavailable: [
    'The secrets cannot be decrypted',
    "Restore the broker's secrets key, or set the secrets again.",
  ],
} as const
const BREAKER_STATES = {
  closed: { value: 'Closed', note: 'Requests are allowed' },
  open: { value: 'Open', note: 'On hold until a trial request succeeds', tone: 'bad' },
  half_open: { value: 'Half-open', note: 'Probing the receiver', tone: 'warning' },
} as const

interface Props {
  readonly webhook: Webhook
}

/** The page of one webhook. It starts with the reason for any failure. */
export function WebhookPage({ id }: { readonly id: string }) {
  const query = useQuery([id], (signal) =>
    api.GET('/v1/webhooks/{id}', { params: { path: { id } }, signal }).then(withVersion),
  )
  const { data: saved } = query
  return (
    <Page
      title={id}
      parents={[['Webhooks', href(['webhooks'])]]}
      status={saved && <WebhookStatus webhook={saved.definition} />}
      description={
        saved && (
          <>
            Sends <TopicLinks webhook={saved.definition} /> to {saved.definition.url}
            {saved.definition.tenant && (
              <>
                {' '}
                for tenant <TenantLink tenant={saved.definition.tenant} />
              </>
            )}
          </>
        )
      }
      actions={
        saved && (
          <>
            <SendTest id={id} />
            <Replay id={id} />
            <Change type="webhook" verb={saved.definition.state.since ? 'resume' : 'pause'} of={[{ id }]} />
            <SaveWebhook saved={saved} />
            <Change type="webhook" verb="delete" of={[{ id }]} version={saved.version} />
          </>
        )
      }
    >
      <Loaded query={query}>
        {({ definition: webhook }) => (
          <>
            <Diagnosis webhook={webhook} />
            <Counters webhook={webhook} />
            <Tabs
              tabs={{
                Attempts: <Attempts webhook={webhook} />,
                'Settings and secrets': <Settings webhook={webhook} />,
              }}
            />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Diagnosis({ webhook }: Props) {
  const {
    reason,
    failing_since: failingSince,
    missing_topics: missing,
    blocked_reason: denial,
  } = webhook.state
  return (
    <>
      {reason && (
        <Notice tone={reason === 'paused' ? 'neutral' : 'bad'} title={STOP_REASONS[reason][0]}>
          {denial && <p>{denial}</p>}
          {STOP_REASONS[reason][1]}
        </Notice>
      )}
      {!reason && webhook.state.throttled_until && (
        <ThrottledNotice until={webhook.state.throttled_until}>
          <Change type="webhook" verb="resume" of={[{ id: webhook.id }]} />
        </ThrottledNotice>
      )}
      {webhook.state.missed && <MissedNotice missed={webhook.state.missed} />}
      {webhook.state.warning && (
        <Notice tone="warning" title="The filter is not exact">
          {webhook.state.warning}
        </Notice>
      )}
      {failingSince && <LatestFailure webhook={webhook} />}
      {missing.length > 0 && (
        <Notice tone="warning" title={`Topic not found: ${missing.join(', ')}`}>
          Delivery starts when you <a href={href(['topics'])}>create the topic</a>.
        </Notice>
      )}
    </>
  )
}

function LatestFailure({ webhook }: Props) {
  const failure = useAttempts(webhook, { limit: 5 }).data?.attempts.find(isFailure)
  const [cause, advice] = failure
    ? explainFailure(failure, 'operator')
    : ['Requests are failing', 'Check the receiver.']
  return (
    <Notice tone="bad" title={cause} actions={<Replay id={webhook.id} label="Replay failed" />}>
      {failure?.response && <p class="mono">{failure.response.slice(0, 200)}</p>}
      <p>
        Failing since <Time value={webhook.state.failing_since!} />. {advice} Queued records are retried
        automatically while the webhook is enabled. Replay any dead-lettered records after the fix.
      </p>
    </Notice>
  )
}

function Counters({ webhook: { id, state, breaker } }: Props) {
  const note = 'Since restart or failover'
  return (
    <Stats>
      <Stat
        label="Backlog"
        value={
          state.lag === null ? `≥ ${formatNumber(state.waiting)}` : formatNumber(state.waiting + state.lag)
        }
        note={`${formatNumber(state.waiting)} queued, ${state.lag === null ? 'unknown' : formatNumber(state.lag)} unread offsets`}
      />
      <Stat label="Delivered" value={formatNumber(state.delivered)} note={note} />
      <Stat label="Failed attempts" value={formatNumber(state.failed)} note={note} />
      <Stat
        label="Dead-lettered"
        value={formatNumber(state.dead)}
        note={
          state.dead > 0 ? <a href={href(['webhooks', id], { state: 'dead' })}>Show the records</a> : note
        }
      />
      <Stat
        label="Circuit breaker"
        {...(breaker === null
          ? { value: 'Off' }
          : state.breaker
            ? BREAKER_STATES[state.breaker]
            : { value: null })}
      />
    </Stats>
  )
}

function Settings({ webhook }: Props) {
  const { id, secrets, state, mode } = webhook
  return (
    <div class="columns">
      <Card title="Settings" description="All other settings have their defaults.">
        <Properties of={{ ...settingsOf(WEBHOOK_FIELDS, webhook), Owner: state.owner }} />
      </Card>
      <Card title="Signing secrets" actions={mode !== 'raw' && <RotateSecret id={id} />}>
        <Table
          label="Signing secrets"
          rows={secrets}
          rowKey={(secret) => secrets.indexOf(secret)}
          columns={[
            { header: 'Secret', cell: (secret) => <span class="mono">••••{secret.ends_with}</span> },
            { header: 'Expires', cell: ({ until }) => (until ? <Time value={until} isRelative /> : 'Never') },
            secrets.some((secret) => secret.public_key) && {
              header: 'Public key',
              kind: 'wrap',
              cell: (secret) => secret.public_key,
            },
          ]}
        />
      </Card>
    </div>
  )
}
