import { isKafkaError } from '../../sdk/kafka/client-error.ts'
import type { Cluster } from '../../sdk/kafka/cluster.ts'
import { Consumer } from '../../sdk/kafka/consumer.ts'
import { resolveOffsets } from '../../sdk/kafka/offset-lookup.ts'
import { findTopic } from '../../sdk/kafka/topic-admin.ts'
import type { StartPosition } from '../../sdk/kafka/topic-partition.ts'
import { AUDIT_TOPIC } from '../../security/model/audit-topic.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { parsePosition } from '../common/time-arguments.ts'

interface AuditOptions {
  readonly from: string
  readonly follow?: boolean
  readonly user?: string
  readonly denied?: boolean
}

/**
 * The fields of an audit log record that the CLI displays. docs/operations/security.md describes all fields.
 */
interface AuditRecord {
  readonly time: string
  readonly event: string
  readonly user?: string
  readonly host?: string
  readonly allowed?: boolean
  readonly mechanism?: string
  readonly api?: string
  readonly names?: readonly string[]
  readonly errors?: readonly string[]
  readonly operation?: string
  readonly type?: string
  readonly name?: string
  readonly sample_rate?: number
  readonly repeats?: number
  readonly count?: number
}

const READ_COMMITTED = 1
const POLL_TIMEOUT_MS = 500

/** Implements `audit`: prints the audit log, and with `--follow` keeps printing new events. */
async function audit(session: CliSession, options: AuditOptions): Promise<void> {
  const { io, json, cluster, interruptSignal } = session
  const start = parsePosition(options.from, io.environment.wallMs())
  const [first, end] = await resolveOffsetRange(cluster, start)
  const consumer = new Consumer(cluster, { isolationLevel: READ_COMMITTED })
  consumer.assign([{ topic: AUDIT_TOPIC, partition: 0, offset: first }])
  const interrupted = interruptSignal()
  try {
    while (!interrupted.aborted && (options.follow === true || consumer.positions()[0]!.offset < end))
      for (const { value } of await consumer.poll(POLL_TIMEOUT_MS)) {
        const text = String(value)
        const record = JSON.parse(text) as AuditRecord
        if (matchesFilters(record, options))
          await io.out(`${json ? text : escapeControlChars(formatAuditRecord(record))}\n`)
      }
  } finally {
    consumer.close()
  }
}

/** Returns the offset of `start` in the audit topic, and the topic's end offset. */
async function resolveOffsetRange(
  cluster: Cluster,
  start: StartPosition,
): Promise<readonly [number, number]> {
  try {
    await findTopic(cluster, AUDIT_TOPIC)
  } catch (error) {
    if (!isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
    throw new CliError(
      'this cluster has no audit log; brokers write one only when authentication or an authorizer is enabled',
    )
  }
  const resolveOffset = async (position: StartPosition): Promise<number> => {
    const query = { topic: AUDIT_TOPIC, partition: 0, start: position }
    return [...(await resolveOffsets(cluster, [query], READ_COMMITTED)).values()][0]!
  }
  return [await resolveOffset(start), await resolveOffset({ kind: 'latest' })]
}

/**
 * Returns whether an audit record passes `--user` and `--denied`. Records that report dropped events always
 * pass.
 */
function matchesFilters(record: AuditRecord, { user, denied }: AuditOptions): boolean {
  if (record.event === 'lost') return true
  return (user === undefined || record.user === user) && (denied !== true || record.allowed === false)
}

function formatAuditRecord(record: AuditRecord): string {
  const { time, user, host, allowed, sample_rate: sampleRate, repeats, errors } = record
  if (record.event === 'lost') return `${time}  ${record.count} audit events were dropped`
  const details = [
    ...(errors ?? []),
    ...(sampleRate === undefined ? [] : [`sampled 1 in ${sampleRate}`]),
    ...(repeats === undefined ? [] : [`repeated ${formatCount(repeats, 'time')}`]),
  ]
  const parts = [time, allowed === true ? 'allowed' : 'denied ', `${user}@${host}`, formatAction(record)]
  return `${parts.join('  ')}${details.length === 0 ? '' : `  (${details.join(', ')})`}`
}

function formatAction({ event, mechanism, api, names = [], operation, type, name }: AuditRecord): string {
  if (event === 'login') return `login ${mechanism}`
  return event === 'change' ? `${api} ${names.join(', ')}`.trimEnd() : `${operation} ${type} ${name}`
}

/** Registers the `audit` command. */
export function addAuditCommand(program: CliCommand): void {
  program
    .command('audit')
    .description('show the audit log of logins, changes and denied requests')
    .option('--from <time>', 'start at this time, or this long ago, such as 1h', '1d')
    .option('--follow', 'keep printing new events until interrupted')
    .option('--user <user>', 'show only events of this user')
    .option('--denied', 'show only denied requests and failed logins')
    .kafkaAction(audit)
    .examples('millrace audit --denied --from 1h', 'millrace audit --user alice --follow')
}
