import { Consumer } from '../../kafka-client/consume/consumer.ts'
import { READ_COMMITTED } from '../../kafka-client/consume/offset-lookup.ts'
import {
  type AuditRecord,
  hasAuditLog,
  matchesAuditFilter,
  resolveAuditOffset,
  summarizeAuditRecord,
} from '../../kafka-client/search/audit-events.ts'
import { AUDIT_TOPIC } from '../../model/security/audit-topic.ts'
import { CliError } from '../common/cli-error.ts'
import type { CliCommand } from '../common/command-runner.ts'
import type { CliSession } from '../common/connection/cli-session.ts'
import { ignoreOutage } from '../common/connection/ignore-outage.ts'
import { formatCount } from '../common/io/format-quantities.ts'
import { escapeControlChars } from '../common/io/table.ts'
import { parsePosition } from '../common/time-arguments.ts'

interface AuditOptions {
  readonly from: string
  readonly follow?: boolean
  readonly user?: string
  readonly denied?: boolean
}

const POLL_TIMEOUT_MS = 500

/** Implements `audit`: prints the audit log, and with `--follow` keeps printing new events. */
async function audit(session: CliSession, options: AuditOptions): Promise<void> {
  const { io, json, cluster, interruptSignal } = session
  const start = parsePosition(options.from, io.environment.wallMs())
  if (!(await hasAuditLog(cluster)))
    throw new CliError(
      'this cluster has no audit log; brokers write one only when authentication or an authorizer is enabled',
    )
  const first = await resolveAuditOffset(cluster, start)
  const end = await resolveAuditOffset(cluster, { kind: 'latest' })
  const filter = { user: options.user, allowed: options.denied === true ? false : undefined }
  const consumer = new Consumer(cluster, { isolationLevel: READ_COMMITTED })
  consumer.assign([{ topic: AUDIT_TOPIC, partition: 0, offset: first }])
  const interrupted = interruptSignal()
  try {
    while (!interrupted.aborted && (options.follow === true || consumer.positions()[0]!.offset < end))
      for (const { value } of await consumer
        .poll(POLL_TIMEOUT_MS)
        .catch(ignoreOutage(io, options.follow === true))) {
        const text = String(value)
        const record = JSON.parse(text) as AuditRecord
        if (matchesAuditFilter(record, filter))
          await io.out(`${json ? text : escapeControlChars(formatAuditRecord(record))}\n`)
      }
  } finally {
    consumer.close()
  }
}

function formatAuditRecord(record: AuditRecord): string {
  const { time, user, host, allowed, sample_rate: sampleRate, repeats, errors } = record
  if (record.event === 'lost') return `${time}  ${summarizeAuditRecord(record)}`
  const details = [
    ...(errors ?? []),
    ...(sampleRate === undefined ? [] : [`sampled 1 in ${sampleRate}`]),
    ...(repeats === undefined ? [] : [`repeated ${formatCount(repeats, 'time')}`]),
  ]
  const parts = [
    time,
    allowed === true ? 'allowed' : 'denied ',
    host === '' ? user : `${user}@${host}`,
    summarizeAuditRecord(record),
  ]
  return `${parts.join('  ')}${details.length === 0 ? '' : `  (${details.join(', ')})`}`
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
