import { LayoutDashboard } from 'lucide'
import { useContext, useRef } from 'preact/hooks'
import { formatCompact, formatNumber } from '../../lib/format.ts'
import { useAllowed, useDenial, useMissingPermission } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { type Feature, UnusedFeatures } from '../../lib/usage.ts'
import { useGet } from '../../lib/use-query.ts'
import { useHistory } from '../../ui/chart.tsx'
import { Card, Collapsible, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Loaded, Notice, QueryError } from '../../ui/status.tsx'
import { Code } from '../../ui/values.tsx'
import { SaveQueue } from '../queues/queue-actions.tsx'
import { CreateTopic } from '../topics/topic-actions.tsx'
import { Brokers, Health } from './cluster-status.tsx'
import { FailingServices } from './failing-services.tsx'
import { LargestLags } from './largest-lags.tsx'
import { SERVICES, ServiceChart } from './service-charts.tsx'
import { type RateHistory, TrafficCharts } from './traffic-charts.tsx'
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
  const points = useHistory(rates.data)
  const unused = useContext(UnusedFeatures)
  return (
    <Page title="Overview">
      {seesCluster && <Loaded query={health}>{(data) => <Health health={data} />}</Loaded>}
      {missing && (
        <Notice tone="neutral" title="This page shows only the resources that you may access">
          Health, traffic and brokers require the describe permission on the cluster.
        </Notice>
      )}
      <QueryError of={rates} />
      <Loaded query={{ data: unused }}>{(data) => <Activity unused={data} points={points} />}</Loaded>
      {seesCluster && <Brokers rates={rates.data} />}
    </Page>
  )
}

/** The failures and traffic of every feature that is not known to be unused. */
function Activity({ unused, points }: { readonly unused: readonly Feature[]; readonly points: RateHistory }) {
  const seesCluster = useAllowed(['describe', 'cluster'])
  const uses = (feature: Feature) => !unused.includes(feature)
  const services = SERVICES.filter(uses)
  const hasSeenRecords = useRef(false)
  hasSeenRecords.current ||= points.some(({ sample }) => sample.records_in + sample.records_out > 0)
  // An idle topic next to a service may only be that service's input or dead-letter topic.
  const usesKafka = uses('groups') || hasSeenRecords.current || (uses('topics') && services.length === 0)
  const canFail = uses('jobs') || uses('webhooks') || uses('schedules')
  return (
    <>
      {!usesKafka && services.length === 0 && <GetStarted />}
      {(canFail || uses('groups')) && (
        <div class="columns">
          {canFail && <FailingServices />}
          {uses('groups') && <LargestLags />}
        </div>
      )}
      {seesCluster && services.length > 0 && (
        <div class="charts service-charts">
          {services.map((service) => (
            <ServiceChart key={service} service={service} points={points} />
          ))}
        </div>
      )}
      {usesKafka ? (
        <>
          <h2>Kafka traffic</h2>
          <KafkaTraffic points={points} />
        </>
      ) : (
        <Collapsible summary="Kafka traffic">
          <KafkaTraffic points={points} />
        </Collapsible>
      )}
    </>
  )
}

function KafkaTraffic({ points }: { readonly points: RateHistory }) {
  const seesCluster = useAllowed(['describe', 'cluster'])
  const topics = useGet('/v1/topics', COUNT_ONLY)
  const groups = useGet('/v1/groups', COUNT_ONLY, COUNT_POLLING)
  const clients = useGet('/v1/cluster/clients', seesCluster ? COUNT_ONLY : null, COUNT_POLLING)
  const rates = points.at(-1)?.sample
  return (
    <>
      {rates && rates.unreachable_brokers.length > 0 && (
        <Notice tone="warning">
          These figures omit the brokers that did not respond: {rates.unreachable_brokers.join(', ')}.
        </Notice>
      )}
      <Stats>
        <CountStat label="Topics" count={topics.data?.total} url={href(['topics'])} />
        <CountStat
          label="Consumer groups"
          count={groups.data?.total}
          isPartial={groups.data?.complete === false}
          url={href(['groups'])}
        />
        {seesCluster && (
          <>
            <CountStat
              label="Connections"
              count={clients.data?.total}
              url={href(['cluster'], { tab: 'clients' })}
            />
            <Stat label="Requests per second" value={rates && formatCompact(rates.requests)} />
            <Stat label="Errors per second" value={rates && formatCompact(rates.errors)} />
          </>
        )}
      </Stats>
      {seesCluster && <TrafficCharts points={points} />}
    </>
  )
}

function CountStat({
  label,
  count,
  isPartial,
  url,
}: {
  readonly label: string
  readonly count: number | undefined
  readonly isPartial?: boolean
  readonly url: string
}) {
  const text = (isPartial ? '≥ ' : '') + formatNumber(count ?? 0)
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

function GetStarted() {
  const mayCreateQueue = useDenial(['alter', 'queue']) === null
  const mayCreateTopic = useDenial(['create', 'topic']) === null
  if (!mayCreateQueue && !mayCreateTopic) return null
  return (
    <Card
      title="Get started"
      description="Create a queue for jobs, or a topic for records. Each service appears here once you use it."
      actions={
        <>
          <SaveQueue />
          <CreateTopic />
        </>
      }
    >
      <p>You can also connect an SDK or any Kafka client to the broker, or use a terminal:</p>
      <Code label="command" text="echo 'hello' | millrace produce greetings" />
      <p class="muted small">
        To explore a broker with sample traffic, run <code>millrace demo</code>.
      </p>
    </Card>
  )
}
