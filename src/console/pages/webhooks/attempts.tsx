import type { ComponentChildren } from 'preact'
import { useMemo } from 'preact/hooks'
import type { AttemptPage, Webhook, WebhookAttempt } from '../../../../sdk/javascript/src/generated/paths.ts'
import { api } from '../../lib/api.ts'
import { useAllowed, useMissingPermission } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import type { Query } from '../../lib/use-query.ts'
import { Empty } from '../../ui/status.tsx'
import {
  type AttemptSearch,
  AttemptsTable,
  attemptSearch,
  useAttemptPage,
} from '../../webhooks/attempts-table.tsx'
import { Resend } from './webhook-actions.tsx'

/**
 * How long the console keeps polling a webhook's delivery attempts after its delivery counts change, because
 * the broker logs attempts in batches.
 */
const SETTLE_MS = 10_000

/**
 * Loads a page of attempts. The broker reads them from a log, so this polls only the newest unfiltered page, and
 * only while the webhook is sending.
 */
export function useAttempts({ id, state }: Webhook, search: AttemptSearch) {
  const changedMs = useMemo(Date.now, [state.delivered, state.failed, state.dead, state.waiting])
  const isLive = isNewest(search) && Date.now() - changedMs < SETTLE_MS
  return useAttemptPage(
    useAllowed(['read', 'webhook', id]) ? id : null,
    search,
    (query, signal) => api.GET('/v1/webhooks/{id}/attempts', { params: { path: { id }, query }, signal }),
    isLive,
  )
}

function isNewest({ cursor, message, state }: AttemptSearch): boolean {
  return !(cursor || message || state)
}

/** The delivery history of a webhook, newest first. */
export function Attempts({ webhook }: { readonly webhook: Webhook }) {
  const query = useAttempts(webhook, attemptSearch())
  const denial = useMissingPermission(['read', 'webhook', webhook.id])
  if (denial) return <Empty title={denial} />
  const topic = webhook.topics[0]!
  return (
    <History query={query}>
      Produce a record to <a href={href(['topics', topic])}>{topic}</a> to see its delivery here.
    </History>
  )
}

/** The delivery history of all webhooks of a tenant, newest first. */
export function TenantAttempts({ tenant }: { readonly tenant: string }) {
  const search = attemptSearch()
  const query = useAttemptPage(
    tenant,
    search,
    (query, signal) =>
      api.GET('/v1/tenants/{tenant}/attempts', { params: { path: { tenant }, query }, signal }),
    isNewest(search),
  )
  return (
    <History query={query} hasWebhookColumn>
      Send an event for this tenant to see its deliveries here.
    </History>
  )
}

interface HistoryProps {
  readonly query: Query<AttemptPage>
  readonly hasWebhookColumn?: boolean
  readonly children: ComponentChildren
}

function History({ query, hasWebhookColumn = false, children }: HistoryProps) {
  return (
    <AttemptsTable
      audience="operator"
      query={query}
      hint={children}
      columns={[
        hasWebhookColumn
          ? {
              header: 'Webhook',
              cell: ({ webhook }) => <a href={href(['webhooks', webhook])}>{webhook}</a>,
            }
          : { header: 'Record', cell: recordLink },
      ]}
      loadRequest={({ webhook, id }, signal) =>
        api.GET('/v1/webhooks/{id}/attempts/{attempt}', {
          params: { path: { id: webhook, attempt: id } },
          signal,
        })
      }
      resend={(id, message) => <Resend id={id} message={message} />}
    />
  )
}

function recordLink({ topic, partition, offset }: WebhookAttempt) {
  if (offset === undefined) return topic
  return (
    <a href={href(['topics', topic!, 'records', partition!, offset])}>
      {topic}:{partition}@{offset}
    </a>
  )
}
