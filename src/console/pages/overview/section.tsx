import { LayoutDashboard } from 'lucide'
import { formatCompact, formatNumber } from '../../lib/format.ts'
import { useDenial, useMissingPermission } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Loaded, Notice } from '../../ui/status.tsx'
import { Code } from '../../ui/values.tsx'
import { CreateTopic } from '../topics/topic-actions.tsx'
import { Brokers, Health } from './cluster-status.tsx'
import { FailingServices } from './failing-services.tsx'
import { LargestLags } from './largest-lags.tsx'
import { TrafficCharts } from './traffic-charts.tsx'
import './overview.css'

const RATES_POLLING = { refreshMs: 1_000 }
const COUNT_POLLING = { refreshMs: 10_000 }
const COUNT_ONLY = { query: { limit: 1 } }

export const OVERVIEW_SECTION: Section = {
  path: '',
  label: 'Overview',
  icon: LayoutDashboard,
  View: Overview,
}

function Overview() {
  const missing = useMissingPermission(['describe', 'cluster'])
  const seesCluster = missing === null

  const health = useGet('/v1/cluster/health', seesCluster ? {} : null)
  const rates = useGet('/v1/cluster/rates', seesCluster ? {} : null, RATES_POLLING)
  const topics = useGet('/v1/topics', COUNT_ONLY)
  const groups = useGet('/v1/groups', COUNT_ONLY, COUNT_POLLING)
  const clients = useGet('/v1/cluster/clients', seesCluster ? COUNT_ONLY : null, COUNT_POLLING)
  return (
    <Page title="Overview">
      {seesCluster && <Loaded query={health}>{(data) => <Health health={data} />}</Loaded>}
      {missing && (
        <Notice tone="neutral" title="This page shows only the resources that you may access">
          Health, traffic and brokers require the describe permission on the cluster.
        </Notice>
      )}
      {topics.data?.total === 0 && <FirstRecord />}
      <Stats>
        <CountStat label="Topics" count={topics.data?.total} url={href(['topics'])} />
        <CountStat label="Consumer groups" count={groups.data?.total} url={href(['groups'])} />
        {seesCluster && (
          <>
            <CountStat
              label="Connections"
              count={clients.data?.total}
              url={href(['cluster'], { tab: 'clients' })}
            />
            <Stat label="Requests per second" value={rates.data && formatCompact(rates.data.requests)} />
            <Stat label="Errors per second" value={rates.data && formatCompact(rates.data.errors)} />
          </>
        )}
      </Stats>
      <div class="columns">
        <FailingServices />
        <LargestLags />
      </div>
      {seesCluster && <TrafficCharts rates={rates} />}
      {seesCluster && <Brokers rates={rates.data} />}
    </Page>
  )
}

function CountStat({
  label,
  count,
  url,
}: {
  readonly label: string
  readonly count: number | undefined
  readonly url: string
}) {
  const text = formatNumber(count ?? 0)
  return (
    <Stat
      label={label}
      value={
        count === undefined ? null : (
          <a href={url} aria-label={`${label}: ${text}`}>
            {text}
          </a>
        )
      }
    />
  )
}

function FirstRecord() {
  if (useDenial(['create', 'topic']) !== null) return null
  return (
    <Card
      title="Write your first record"
      description="Create a topic, and then select Produce record on its page."
      actions={<CreateTopic />}
    >
      <p>You can also connect any Kafka client to the broker, or use a terminal:</p>
      <Code label="command" text="echo 'hello' | millrace produce greetings" />
      <p class="muted small">
        To explore a broker with sample traffic, run <code>millrace demo</code>.
      </p>
    </Card>
  )
}
