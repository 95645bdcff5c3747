import type { ClusterRates } from '../../../../sdk/javascript/src/client.ts'
import { formatBytes, formatCompact, formatDuration } from '../../lib/format.ts'
import { Chart, type useHistory } from '../../ui/chart.tsx'
import { Card } from '../../ui/layout.tsx'

export type RateHistory = ReturnType<typeof useHistory<ClusterRates>>

/** Live charts of the cluster's throughput and latency since the page was opened. */
export function TrafficCharts({ points }: { readonly points: RateHistory }) {
  return (
    <div class="charts">
      <Card title="Records">
        <Chart
          label="Records per second"
          points={points}
          format={(rate) => `${formatCompact(rate)}/s`}
          series={[
            { label: 'In', tone: 'info', value: ({ sample }) => sample.records_in },
            { label: 'Out', tone: 'warning', value: ({ sample }) => sample.records_out },
          ]}
        />
      </Card>
      <Card title="Throughput">
        <Chart
          label="Bytes per second"
          points={points}
          isBytes
          format={(rate) => `${formatBytes(rate)}/s`}
          series={[
            { label: 'In', tone: 'info', value: ({ sample }) => sample.bytes_in },
            { label: 'Out', tone: 'warning', value: ({ sample }) => sample.bytes_out },
          ]}
        />
      </Card>
      <Card title="Produce latency">
        <Chart
          label="Latency of produce requests"
          points={points}
          format={formatDuration}
          series={[
            { label: 'Median', tone: 'info', value: ({ sample }) => sample.produce_p50_ms },
            { label: 'p99', tone: 'warning', value: ({ sample }) => sample.produce_p99_ms },
          ]}
        />
      </Card>
    </div>
  )
}
