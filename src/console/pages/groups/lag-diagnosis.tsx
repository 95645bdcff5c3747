import type { Group, GroupPartition } from '../../../../sdk/javascript/src/client.ts'
import { formatCompact, formatCount, formatDuration } from '../../lib/format.ts'
import { href } from '../../lib/router.ts'
import { Notice, type Tone } from '../../ui/status.tsx'
import { partitionName } from './labels.ts'

const TREND_SAMPLES = 20
/** A lag or pause below this is normal, because Kafka clients commit every 5 s by default. */
const COMMIT_DELAY_MS = 8_000

type Trend = ReturnType<typeof trendOf>
type Diagnosis = readonly [tone: Tone, title: string, advice: string, culprit?: GroupPartition]

const REBALANCING: Diagnosis = [
  'warning',
  'The group is rebalancing',
  'Consumption can pause until all members have rejoined. If this repeats, check for consumers that restart or exceed max.poll.interval.ms.',
]
const TRANSITIONS: Readonly<Record<string, Diagnosis>> = {
  Assigning: ['info', 'A new assignment is due', 'Members keep consuming while the broker computes it.'],
  Reconciling: [
    'info',
    'Partitions are moving between members',
    'Only those partitions pause. If this lasts, check the Members tab for a member that has not reached its target.',
  ],
  NotReady: [
    'warning',
    'The topology is not ready',
    "A topic on the Topology tab is missing or has the wrong number of partitions. The application's log names it.",
  ],
}

/** Returns the URL of the first record of a partition that the group has not committed. */
export function nextRecordUrl(row: GroupPartition): string {
  return href(['topics', row.topic, 'records', row.partition, nextOffsetOf(row)], { next: 1 })
}

function nextOffsetOf({ committed_offset, end_offset = 0, lag = 0, lost = 0 }: GroupPartition): number {
  return committed_offset === undefined ? end_offset - lag : committed_offset + lost
}

/**
 * Computes a consumer group's lag trend from the recent samples since its last change of state. Returns null
 * if there are fewer than two.
 */
export function trendOf(history: readonly { readonly timeMs: number; readonly sample: Group }[]) {
  const last = history.at(-1)
  const recent = history
    .slice(history.findLastIndex(({ sample }) => sample.state !== last?.sample.state) + 1)
    .slice(-TREND_SAMPLES)
  const [first] = recent
  if (first === undefined || last === undefined || first.timeMs >= last.timeMs) return null
  const spanMs = last.timeMs - first.timeMs
  const earlier = new Map(first.sample.partitions.map((row) => [partitionName(row), countersOf(row)]))
  const growth = (row: GroupPartition, field: 'end_offset' | 'committed_offset' | 'processed') =>
    Math.max(
      0,
      (countersOf(row)[field] ?? 0) - (earlier.get(partitionName(row))?.[field] ?? Number.POSITIVE_INFINITY),
    )
  const { partitions } = last.sample
  const rate = (field: Parameters<typeof growth>[1]) =>
    (partitions.reduce((sum, row) => sum + growth(row, field), 0) * 1000) / spanMs
  const stuck = partitions.filter(
    (row) =>
      row.lag &&
      growth(row, 'committed_offset') === 0 &&
      (row.lag_ms === undefined ? earlier.get(partitionName(row))?.lag : row.lag_ms > COMMIT_DELAY_MS),
  )
  return { spanMs, stuck, producedPerSecond: rate('end_offset'), consumedPerSecond: rate('processed') }
}

/** Adds the number of processed records, which in a share group includes some after the start offset. */
function countersOf(row: GroupPartition) {
  const { end_offset, lag, lost = 0 } = row
  return {
    ...row,
    processed: end_offset === undefined || lag === undefined ? undefined : end_offset - lag - lost,
  }
}

/** Explains whether and why a group lags, and what to do next. */
export function LagDiagnosis({ group, trend }: { readonly group: Group; readonly trend: Trend }) {
  const [tone, title, advice, culprit] = diagnoseState(group) ?? diagnoseTrend(group, trend)
  return (
    <Notice
      tone={tone}
      title={title}
      actions={
        culprit && (
          <a class="button" href={nextRecordUrl(culprit)}>
            View the next record
          </a>
        )
      }
    >
      {advice}
    </Notice>
  )
}

function diagnoseState({ state, partitions, lag, lag_ms }: Group): Diagnosis | null {
  const offline = partitions.find((row) => row.end_offset === undefined)
  if (offline)
    return [
      'warning',
      `${partitionName(offline)} is unavailable`,
      'Its lag is unknown. Check the brokers on the Cluster page.',
    ]
  if (state !== 'Stable' && state !== 'Empty') return TRANSITIONS[state] ?? REBALANCING
  if (lag === undefined)
    return ['info', 'No offsets are committed yet', 'The lag is unknown until a member commits.']
  if (state === 'Empty')
    return lag && lag_ms !== 0
      ? [
          'warning',
          'No consumer is running',
          `The group has up to ${formatCount(lag, 'record')} to process. Start a consumer with this group ID, or reset the offsets to skip the backlog.`,
        ]
      : ['neutral', 'The group is idle', 'It has no members and no records to process.']
  if (lag === 0 || (lag_ms !== undefined && lag_ms <= COMMIT_DELAY_MS))
    return ['good', 'The group is keeping up', 'Records are processed as they arrive.']
  const orphan = partitions.find((row) => row.lag && row.member_id === undefined)
  if (orphan === undefined) return null
  return [
    'warning',
    `No member consumes ${partitionName(orphan)}`,
    'Subscribe a consumer to the topic. If the group no longer needs it, select its partitions below and delete their offsets.',
  ]
}

function diagnoseTrend({ type, lag = 0, members, partition_count }: Group, trend: Trend): Diagnosis {
  if (trend === null || trend.spanMs < COMMIT_DELAY_MS)
    return [
      'info',
      `The group is up to ${formatCount(lag, 'record')} behind`,
      'Measuring its progress for a few seconds to find the cause…',
    ]
  const { stuck, spanMs, producedPerSecond, consumedPerSecond } = trend
  const [worst] = stuck.toSorted((a, b) => b.lag! - a.lag!)
  if (worst) {
    const others =
      stuck.length > 1 ? ` The same applies to ${formatCount(stuck.length - 1, 'other partition')}.` : ''
    const advice =
      type === 'share'
        ? `The record has not been accepted or rejected for at least ${formatDuration(spanMs)}.${others} Later records are delivered until share.partition.max.record.locks is reached.`
        : `Its consumer has not advanced for at least ${formatDuration(spanMs)}, and may be failing on the next record.${others} Check the consumer's log, or stop it and reset the offset to skip the record.`
    return ['warning', `${partitionName(worst)} is stuck at offset ${nextOffsetOf(worst)}`, advice, worst]
  }
  const gain = consumedPerSecond - producedPerSecond
  if (gain > 0)
    return [
      'info',
      'The group is catching up',
      `At this rate, it needs about ${formatDuration((lag / gain) * 1000)}.`,
    ]
  const remedy =
    type === 'share'
      ? 'Run more consumers'
      : members.length < partition_count
        ? `Run more consumers (up to ${partition_count})`
        : 'Add partitions and consumers'
  return [
    'warning',
    'Consumers are slower than producers',
    `The lag grows by ${formatCompact(Math.abs(gain))} records per second. ${remedy}, or make processing faster.`,
  ]
}
