import type { CounterDetails } from '../../../../sdk/javascript/src/generated/paths.ts'
import { parseDuration } from '../../../base/units.ts'
import { api } from '../../lib/api.ts'
import { formatCompact, formatCount, formatNumber } from '../../lib/format.ts'
import { bindParameter, href, parameter } from '../../lib/router.ts'
import { useGet, useQuery } from '../../lib/use-query.ts'
import { Chart, useHistory } from '../../ui/chart.tsx'
import { Segmented } from '../../ui/fields.tsx'
import { Card, Page, Stat, Stats } from '../../ui/layout.tsx'
import { Bar, Empty, Loaded, Notice } from '../../ui/status.tsx'
import { LoadedTable, Table } from '../../ui/table.tsx'
import { revealSpaces, Time } from '../../ui/values.tsx'
import { AddToCounter, ClearCounters, EditSettings, useSettings } from './counter-actions.tsx'

const WINDOWS = { '1m': 'Last minute', '1h': 'Last hour', '1d': 'Last day', '30d': 'Last 30 days' }
/** The broker's resolution for each window. */
const BUCKETS = { '1m': 'second', '1h': 'minute', '1d': 'hour', '30d': 'day' }

interface CounterRef {
  readonly namespace: string
  readonly name: string
}

/** The value, time windows and sketches of one counter. */
export function CounterPage(path: CounterRef) {
  const { namespace, name } = path
  const query = useGet(
    '/v1/counters/{namespace}/{name}',
    { path, query: { history: chartWindow() } },
    { refreshMs: 1_000 },
  )
  const uniques = useGet('/v1/counters/{namespace}/{name}/uniques', query.data ? { path } : null)
  return (
    <Page
      title={name}
      parents={[
        ['Counters', href(['counters'])],
        [namespace, href(['counters', namespace])],
      ]}
      actions={
        <>
          <AddToCounter {...path} />
          <ClearCounters namespace={namespace} names={[name]} />
        </>
      }
    >
      <Loaded query={query}>
        {({ value, history, as_of_offset, blocked_reason }) => (
          <>
            {blocked_reason && (
              <Notice tone="warning" title="Counting is paused">
                {blocked_reason}
              </Notice>
            )}
            <Stats>
              <Stat
                label="Value"
                value={formatNumber(value)}
                note={
                  as_of_offset && (
                    <>
                      Counts the records of <a href={href(['topics', namespace])}>{namespace}</a>
                    </>
                  )
                }
              />
              <Stat
                label="Unique elements"
                value={uniques.data && formatNumber(uniques.data.uniques)}
                note="Estimated with HyperLogLog"
              />
            </Stats>
            <div class="columns">
              {history ? <HistoryChart history={history} /> : <RateChart counter={query.data} />}
              <TimeWindows path={path} isTracked={history !== undefined} />
            </div>
            <div class="columns">
              <TopItems {...path} />
              <Quantiles {...path} />
            </div>
          </>
        )}
      </Loaded>
    </Page>
  )
}

function chartWindow(): keyof typeof WINDOWS {
  return Object.hasOwn(WINDOWS, parameter('window')) ? (parameter('window') as keyof typeof WINDOWS) : '1h'
}

function HistoryChart({ history }: Required<Pick<CounterDetails, 'history'>>) {
  const bucket = BUCKETS[chartWindow()]
  return (
    <Card title={`Added per ${bucket}`} description={`The current ${bucket} is incomplete.`}>
      <Segmented<string> label="Period" options={WINDOWS} {...bindParameter('window', '1h')} />
      <Chart
        label={WINDOWS[chartWindow()]}
        points={history.map(({ since_ms, value }) => ({ timeMs: since_ms, value: Number(value) }))}
        spanMsMin={parseDuration(chartWindow())}
        format={formatCompact}
        series={[{ label: 'Added', tone: 'info', value: ({ value }) => value }]}
      />
    </Card>
  )
}

function RateChart({ counter }: { readonly counter: { readonly value: string } | undefined }) {
  const history = useHistory(counter)
  const points = history.slice(1).map(({ timeMs, sample }, index) => {
    const last = history[index]!
    const change = Number(BigInt(sample.value) - BigInt(last.sample.value))
    return { timeMs, rate: change / Math.max(1, (timeMs - last.timeMs) / 1_000) }
  })
  return (
    <Card title="Change per second">
      <Chart
        label="Rate of change"
        points={points}
        format={(rate) => `${formatCompact(rate)}/s`}
        series={[{ label: 'Change', tone: 'info', value: ({ rate }) => rate }]}
      />
    </Card>
  )
}

function TimeWindows({ path, isTracked }: { readonly path: CounterRef; readonly isTracked: boolean }) {
  const { data: saved, error } = useSettings(path.namespace)
  const isOn = isTracked || saved?.settings.windows
  // Requesting a window would start to track it, which uses the broker's memory.
  const query = useQuery(isOn ? [] : null, async (signal) => {
    const rows = Object.entries(WINDOWS).map(async ([window, label]) => {
      const request = { params: { path, query: { window } }, signal }
      const sum = await api.GET('/v1/counters/{namespace}/{name}', request)
      const distinct = await api.GET('/v1/counters/{namespace}/{name}/uniques', request)
      return { label, ...sum.data.window!, uniques: distinct.data.window!.uniques }
    })
    return { data: await Promise.all(rows) }
  })
  return (
    <Card title="Time windows">
      {saved && !isOn ? (
        <Empty title="Time windows are off">
          <p>Turn them on to see the totals of the last minute, hour and day.</p>
          <EditSettings {...saved} />
        </Empty>
      ) : (
        <LoadedTable
          label="Time windows"
          query={saved ? query : { error }}
          rows={(rows) => rows}
          rowKey={({ label }) => label}
          columns={[
            { header: 'Window', cell: ({ label }) => label },
            { header: 'Data since', cell: ({ since_ms }) => <Time value={since_ms} isRelative /> },
            { header: 'Added', kind: 'number', cell: ({ value }) => formatNumber(value) },
            { header: 'Unique (estimated)', kind: 'number', cell: ({ uniques }) => formatNumber(uniques) },
          ]}
        />
      )}
    </Card>
  )
}

function TopItems(path: CounterRef) {
  const query = useGet('/v1/counters/{namespace}/{name}/top', { path, query: { k: 10 } })
  return (
    <Card title="Top items" description="The most frequent items (top-k)">
      <Loaded query={query}>
        {({ top }) => (
          <BarTable
            label="Items"
            headers={['Item', 'Estimated count']}
            rows={top.map(({ item, count }) => [item, count])}
          />
        )}
      </Loaded>
    </Card>
  )
}

function Quantiles(path: CounterRef) {
  const query = useGet('/v1/counters/{namespace}/{name}/quantiles', {
    path,
    query: { q: '0.25,0.5,0.75,0.9,0.99,0.999' },
  })
  return (
    <Card
      title="Quantiles"
      description={query.data && `Of ${formatCount(query.data.count, 'measurement')}, accurate to 1%`}
    >
      <Loaded query={query}>
        {({ quantiles }) => (
          <BarTable
            label="Measurements"
            headers={['Quantile', 'Value']}
            rows={quantiles.flatMap(({ q, value }) =>
              value === null ? [] : [[`p${formatNumber(q * 100)}`, Number(value.toPrecision(3))]],
            )}
          />
        )}
      </Loaded>
    </Card>
  )
}

interface BarTableProps {
  readonly label: string
  readonly headers: readonly [string, string]
  readonly rows: readonly (readonly [string, number])[]
}

function BarTable({ label, headers, rows }: BarTableProps) {
  const largest = Math.max(...rows.map(([, value]) => value))
  return (
    <Table
      label={label}
      rows={rows}
      rowKey={([name]) => name}
      columns={[
        { header: headers[0], cell: ([name]) => revealSpaces(name) },
        {
          header: headers[1],
          kind: 'number',
          cell: ([, value]) => (Number.isInteger(value) ? formatNumber(value) : value),
        },
        {
          header: 'Relative size',
          kind: 'fill',
          cell: ([name, value]) => <Bar label={name} fraction={value / largest} />,
        },
      ]}
    />
  )
}
