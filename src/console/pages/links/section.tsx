import { ArrowLeftRight } from 'lucide'
import type { Link, MirrorTopic } from '../../../../sdk/javascript/src/generated/paths.ts'
import { formatBytes, formatDuration, formatNumber } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import type { Section } from '../../lib/section.ts'
import { useGet } from '../../lib/use-query.ts'
import { Card, Page, Properties, Stat, Stats } from '../../ui/layout.tsx'
import { Requires } from '../../ui/requires.tsx'
import { Badge, Empty, Loaded, type Tone } from '../../ui/status.tsx'
import { type Column, LoadedTable, Table } from '../../ui/table.tsx'
import { LinkActions } from './link-actions.tsx'

export const LINKS_SECTION: Section = {
  path: 'links',
  label: 'Links',
  icon: ArrowLeftRight,
  features: ['links'],
  pagePermission: () => ['describe', 'cluster'],
  View: ({ segments: [name] }) =>
    name ? (
      <LinkPage name={name} />
    ) : (
      <Page title="Links" description="Links mirror topics from another cluster, with the same offsets.">
        <Requires permission={['describe', 'cluster']}>
          <LinkList />
        </Requires>
      </Page>
    ),
}

/** The fields that a link, a mirror topic and a partition have in common. */
type Progress = Pick<Link | MirrorTopic, 'state' | 'lag_records' | 'lag_seconds'>

const TONES: Readonly<Record<Progress['state'], Tone>> = {
  mirroring: 'good',
  starting: 'info',
  promoting: 'info',
  sealed: 'info',
  promoted: 'neutral',
  paused: 'warning',
  degraded: 'warning',
  unavailable: 'warning',
  stopped: 'bad',
  diverged: 'bad',
  overtaken: 'bad',
}

const count = (value: number | null) => (value === null ? 'Unknown' : formatNumber(value))
const seconds = (value: number | null) => (value === null ? 'Unknown' : formatDuration(value * 1000))
const stateOf = ({ state }: Progress) => <Badge tone={TONES[state]}>{state}</Badge>
/** A promoted link copies nothing, so its lag is absent rather than unknown. */
const recordLag = ({ state, lag_records }: Progress) => (state === 'promoted' ? null : count(lag_records))
const timeLag = ({ state, lag_seconds }: Progress) =>
  state === 'promoted'
    ? null
    : lag_seconds === null
      ? 'Unknown'
      : `Up to ${formatNumber(Math.ceil(lag_seconds))} s`

const PROGRESS_COLUMNS: readonly Column<Progress>[] = [
  { header: 'State', cell: stateOf },
  { header: 'Lag in offsets', kind: 'number', cell: recordLag },
  { header: 'A failover loses', kind: 'number', cell: timeLag },
]

function LinkList() {
  return (
    <LoadedTable
      label="Links"
      query={useGet('/v1/links', {})}
      rows={({ links }) => links}
      rowKey={({ name }) => name}
      empty={
        <Empty title="No links">
          <p>
            To mirror topics from Kafka or another Millrace cluster, run <code>millrace link create</code>.
          </p>
        </Empty>
      }
      columns={[
        { header: 'Name', cell: ({ name }) => <a href={href(['links', name])}>{name}</a> },
        { header: 'Source', cell: ({ bootstrap }) => bootstrap[0] },
        { header: 'Topics', kind: 'number', cell: ({ topic_count }) => formatNumber(topic_count) },
        ...PROGRESS_COLUMNS,
        { header: 'First problem', kind: 'fill', cell: ({ problems }) => problems[0]?.message },
      ]}
    />
  )
}

function LinkPage({ name }: { readonly name: string }) {
  const query = useGet('/v1/links/{name}', { path: { name } })
  return (
    <Page
      title={name}
      parents={[['Links', href(['links'])]]}
      status={query.data && stateOf(query.data)}
      actions={query.data && <LinkActions link={query.data} />}
    >
      <Loaded query={query}>
        {(link) => (
          <>
            <Stats>
              <Stat label="Mirror topics" value={formatNumber(link.topic_count)} />
              <Stat label="Lag in records" value={recordLag(link)} />
              <Stat label="A failover now loses" value={timeLag(link)} />
              <Stat
                label="Age of offsets and configs"
                value={link.state === 'promoted' ? null : seconds(link.sync_age_seconds)}
              />
            </Stats>
            {link.problems.length > 0 && <Problems link={link} />}
            <MirrorTopics topics={link.mirror_topics ?? []} />
            {link.services !== undefined && <SharedServices link={link} />}
            <Settings link={link} />
          </>
        )}
      </Loaded>
    </Page>
  )
}

function Problems({ link }: { readonly link: Link }) {
  return (
    <Card title="Problems">
      <Table
        label="Problems"
        rows={link.problems.map((problem, index) => ({ ...problem, index }))}
        rowKey={({ index }) => index}
        columns={[
          {
            header: 'Severity',
            cell: ({ severity }) => <Badge tone={severity === 'error' ? 'bad' : 'warning'}>{severity}</Badge>,
          },
          { header: 'Affects', cell: ({ type, name }) => `${type} ${name}` },
          { header: 'Problem', kind: 'wrap', cell: ({ message }) => message },
        ]}
      />
    </Card>
  )
}

function MirrorTopics({ topics }: { readonly topics: readonly MirrorTopic[] }) {
  return (
    <Card title="Mirror topics">
      <Table
        label="Mirror topics"
        rows={topics}
        rowKey={({ name }) => name}
        columns={[
          { header: 'Topic', cell: ({ name }) => <a href={href(['topics', name])}>{name}</a> },
          { header: 'Source topic', cell: ({ source_topic }) => source_topic },
          ...PROGRESS_COLUMNS,
          {
            header: 'Error',
            kind: 'fill',
            cell: ({ partitions }) => partitions.find(({ error }) => error)?.error,
          },
        ]}
        details={({ name, partitions }) => (
          <Table
            label={`Partitions of ${name}`}
            rows={partitions}
            rowKey={({ partition }) => partition}
            columns={[
              { header: 'Partition', kind: 'number', cell: ({ partition }) => partition },
              { header: 'End offset', kind: 'number', cell: ({ end_offset }) => count(end_offset) },
              { header: 'At the source', kind: 'number', cell: (row) => count(row.source_end_offset) },
              ...PROGRESS_COLUMNS,
              { header: 'Suspect', cell: ({ is_verified }) => (is_verified ? 'No' : 'Yes') },
              { header: 'Skipped', kind: 'number', cell: (row) => count(row.skipped_records) },
              { header: 'Error', kind: 'wrap', cell: ({ error }) => error },
            ]}
          />
        )}
      />
    </Card>
  )
}

function SharedServices({ link }: { readonly link: Link }) {
  return (
    <Card title="Counters and rate limits">
      <Table
        label="Counters and rate limits"
        rows={link.services_status ?? []}
        rowKey={({ service, name }) => `${service} ${name}`}
        columns={[
          { header: 'Service', cell: ({ service }) => service },
          { header: 'Namespace or domain', cell: ({ name }) => name },
          {
            header: 'Time since the last sync',
            kind: 'number',
            cell: (row) => seconds(row.sync_age_seconds),
          },
          { header: 'Error', kind: 'wrap', cell: ({ error }) => error },
        ]}
      />
    </Card>
  )
}

function Settings({ link }: { readonly link: Link }) {
  const { login, bytes_per_second_max: rate } = link
  return (
    <Card title="Settings">
      <Properties
        of={{
          Source: link.bootstrap.join(', '),
          'Source cluster ID': link.source_cluster_id,
          TLS: link.tls === undefined ? 'No' : 'Yes',
          Login: login && `${login.username} (${login.mechanism})`,
          Topics: link.topics.join(', '),
          'Excluded topics': link.exclude_topics.join(', '),
          Prefix: link.prefix,
          Groups: link.groups.join(', '),
          'Excluded groups': link.exclude_groups.join(', '),
          'Copies ACLs': link.copy_acls ? 'Yes' : 'No',
          'Throttle per broker': rate && `${formatBytes(rate)}/s`,
        }}
      />
    </Card>
  )
}
