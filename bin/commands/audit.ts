import type { Command } from 'commander'
import { isKafkaError } from '../../src/client/client-error.ts'
import type { Cluster } from '../../src/client/cluster.ts'
import { Consumer } from '../../src/client/consumer.ts'
import { resolveOffsets } from '../../src/client/offsets.ts'
import type { StartPosition } from '../../src/client/position.ts'
import { findTopic } from '../../src/client/topic-admin.ts'
import { AUDIT_TOPIC } from '../../src/protocol/audit-topic.ts'
import { CliError, EXIT_FAILED, EXIT_OK } from '../exit-code.ts'
import type { Session } from '../session.ts'
import { printable } from '../table.ts'
import { parseStart } from '../time.ts'
import type { Wiring } from '../wiring.ts'

interface AuditOptions {
  readonly from: string
  readonly follow?: boolean
  readonly user?: string
  readonly denied?: boolean
}

/** A record of the audit log, as far as it is shown; docs/operations/security.md tells all of it. */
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

const COMMITTED = 1
const POLL_MS = 500

/** `audit`: who did what, up to now or as it happens. */
async function audit(session: Session, options: AuditOptions): Promise<number> {
  const { io, json, cluster } = session
  const start = parseStart(options.from, io.environment.wallMs())
  const [first, end] = await rangeOf(cluster, start)
  const consumer = new Consumer(cluster, { isolationLevel: COMMITTED })
  consumer.assign([{ topic: AUDIT_TOPIC, partition: 0, offset: first }])
  let isStopped = false
  const unsubscribe = io.onInterrupt(() => {
    isStopped = true
  })
  try {
    while (!isStopped && (options.follow === true || consumer.positions()[0]!.offset < end))
      for (const { value } of await consumer.poll(POLL_MS)) {
        const text = String(value)
        const record = JSON.parse(text) as AuditRecord
        if (isWanted(record, options)) await io.out(`${json ? text : printable(lineOf(record))}\n`)
      }
  } finally {
    unsubscribe()
    consumer.close()
  }
  return EXIT_OK
}

/** The offsets of the first record that is wanted and behind the last one there is. */
async function rangeOf(cluster: Cluster, start: StartPosition): Promise<readonly [number, number]> {
  try {
    await findTopic(cluster, AUDIT_TOPIC)
  } catch (error) {
    if (!isKafkaError(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
    throw new CliError(
      'this cluster has no audit log; brokers write one only when authentication or an authorizer is enabled',
      EXIT_FAILED,
    )
  }
  const offsets = async (position: StartPosition): Promise<number> => {
    const question = { topic: AUDIT_TOPIC, partition: 0, start: position }
    return [...(await resolveOffsets(cluster, [question], COMMITTED)).values()][0]!
  }
  return [await offsets(start), await offsets({ kind: 'latest' })]
}

/** Whether a record is to be shown; one that says what is missing always is. */
function isWanted(record: AuditRecord, { user, denied }: AuditOptions): boolean {
  if (record.event === 'lost') return true
  return (user === undefined || record.user === user) && (denied !== true || record.allowed === false)
}

function lineOf(record: AuditRecord): string {
  const { time, user, host, allowed, sample_rate: every, repeats: times, errors } = record
  if (record.event === 'lost') return `${time}  ${record.count} audit events were dropped`
  const notes = [
    ...(errors ?? []),
    ...(every === undefined ? [] : [`sampled 1 in ${every}`]),
    ...(times === undefined ? [] : [`repeated ${times} ${times === 1 ? 'time' : 'times'}`]),
  ]
  const words = [time, allowed === true ? 'allowed' : 'denied ', `${user}@${host}`, deedOf(record)]
  return `${words.join('  ')}${notes.length === 0 ? '' : `  (${notes.join(', ')})`}`
}

function deedOf({ event, mechanism, api, names = [], operation, type, name }: AuditRecord): string {
  if (event === 'login') return `login ${mechanism}`
  return event === 'change' ? `${api} ${names.join(', ')}`.trimEnd() : `${operation} ${type} ${name}`
}

/** The command `audit`. */
export function auditCommand(program: Command, wiring: Wiring): void {
  const command = program
    .command('audit')
    .description('show the audit log of logins, changes and denied requests')
    .option('--from <time>', 'start at this time, or this long ago, such as 1h', '1d')
    .option('--follow', 'keep printing new events until interrupted')
    .option('--user <user>', 'show only events of this user')
    .option('--denied', 'show only denied requests and failed logins')
    .action((options: AuditOptions) => wiring.client(command, (session) => audit(session, options)))
  wiring.example(command, 'millrace audit --denied --from 1h', 'millrace audit --user alice --follow')
}
