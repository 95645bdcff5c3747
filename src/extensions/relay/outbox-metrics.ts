import { type OutboxSnapshot, outboxStatus } from '../../model/broker/outboxes.ts'
import type { ServiceMetric, ServiceSample } from '../../state-machine/service/status/service-metric.ts'

type Status = ReturnType<typeof outboxStatus>
/** The value of a series, and that of its second label. A value that is unknown has no series. */
type Series = readonly [value: number | null | undefined, label?: string]

const gauge = (name: string, help: string, read: (status: Status) => readonly Series[], label?: string) =>
  ({
    name,
    type: 'gauge',
    labels: label ? ['outbox', label] : ['outbox'],
    help,
    isBounded: true,
    read,
  }) as const

const GAUGES = [
  gauge(
    'millrace_outbox_last_contact_age_seconds',
    'Time since a relay last started a batch of the outbox. An idle relay starts one every 2 s.',
    ({ contactAgeMs }) => [[contactAgeMs && contactAgeMs / 1_000]],
  ),
  gauge(
    'millrace_outbox_relay_stopped',
    '1 if a relay of the outbox reports that it cannot apply rows, and 0 otherwise.',
    ({ problem }) => [[Number(problem !== null)]],
  ),
  gauge(
    'millrace_outbox_oldest_row_age_seconds',
    'Age of the oldest row in the outbox table, or 0 if it is empty. Absent if it is unknown.',
    ({ backlog }) => [[backlog && backlog.oldest_row_age_ms / 1_000]],
  ),
  gauge(
    'millrace_outbox_rows',
    'Rows in the outbox table that are `waiting`, `retrying`, `invalid` or `in_doubt`. Absent if they are unknown.',
    ({ backlog }) =>
      (['waiting', 'retrying', 'invalid', 'in_doubt'] as const).map((state) => [backlog?.[state], state]),
    'state',
  ),
  gauge(
    'millrace_outbox_rejected_rows',
    'Rejected rows in the outbox table, for each of the three most frequent reasons.',
    ({ backlog }) => backlog?.rejections.map(({ rows, error }) => [rows, error]) ?? [],
    'reason',
  ),
]

export const OUTBOX_METRICS: readonly ServiceMetric[] = GAUGES

/** Returns the series of one of `OUTBOX_METRICS`. */
export function outboxSamples(metric: string, outboxes: readonly OutboxSnapshot[]): ServiceSample[] {
  const { read, labels } = GAUGES.find(({ name }) => name === metric)!
  return outboxes.flatMap((outbox) =>
    read(outboxStatus(outbox)).flatMap(([value, label]) =>
      typeof value === 'number'
        ? { labels: { outbox: outbox.id, ...(label !== undefined && { [labels[1]!]: label }) }, value }
        : [],
    ),
  )
}
