import type { OutboxStatus } from '../../../sdk/javascript/src/generated/paths.ts'
import { sleep } from '../../base/timing.ts'
import { CONTACT_TIMEOUT_MS } from '../../model/broker/outboxes.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages, type ListOptions } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { type Column, formatFields } from '../common/io/output.ts'
import { formatDuration } from '../common/time-arguments.ts'

const UNKNOWN = 'unknown'

const lastContact = ({ last_contact_age_ms: ageMs }: OutboxStatus) =>
  ageMs === null ? UNKNOWN : `${formatDuration(ageMs)} ago`
const oldestRow = ({ backlog }: OutboxStatus) =>
  !backlog ? UNKNOWN : backlog.oldest_row_age_ms === 0 ? 'none' : formatDuration(backlog.oldest_row_age_ms)
const rejections = ({ backlog }: OutboxStatus) =>
  backlog?.rejections.map(({ error, rows }) => `${error} (${rows})`) ?? []

/** The table of `outbox list` and `cluster health`. */
export const OUTBOX_COLUMNS: readonly Column<OutboxStatus>[] = [
  { title: 'OUTBOX', name: true, value: ({ id }) => id },
  { title: 'STATE', value: ({ state }) => state },
  { title: 'DATABASE', value: ({ database }) => database ?? UNKNOWN },
  { title: 'LAST-CONTACT', numeric: true, value: lastContact },
  { title: 'OLDEST-ROW', numeric: true, value: oldestRow },
  {
    title: 'REJECTED',
    value: (outbox) => (outbox.backlog ? rejections(outbox).join('; ') || null : UNKNOWN),
  },
]

async function outboxList({ output, http }: HttpContext, { prefix, count }: ListOptions): Promise<void> {
  const { items, hasMore } = await fetchPages('outboxes', count, (page) =>
    http.GET('/v1/outboxes', { params: { query: { prefix, ...page } } }),
  )
  await output.list(items, {
    hasMore,
    empty: 'no outboxes; an outbox appears when its relay first connects',
    columns: OUTBOX_COLUMNS,
  })
}

async function outboxDescribe({ output, http }: HttpContext, outbox: string): Promise<void> {
  const { data } = await http.GET('/v1/outboxes/{outbox}', { params: { path: { outbox } } })
  const { state, database, backlog: rows, warnings } = data
  const lines = [
    formatFields(outbox, {
      'state:': state,
      'database:': database ?? UNKNOWN,
      'last contact:': lastContact(data),
      'oldest row:': oldestRow(data),
      [rows && state === 'silent' ? 'rows at the last report:' : 'rows:']: rows
        ? `${rows.waiting} waiting, ${rows.retrying} retrying, ${rows.invalid} invalid, ${rows.in_doubt} in doubt`
        : UNKNOWN,
    }),
    ...rejections(data).map((reason) => `  rejected: ${reason}`),
    ...warnings.map(({ message, next_step }) => `warning: ${message}\n  ${next_step}`),
  ]
  await output.data(data, lines.join('\n'))
}

async function outboxDelete({ io, output, http }: HttpContext, outbox: string): Promise<void> {
  const request = { params: { path: { outbox } } }
  const { state, last_contact_age_ms: ageMs } = (await http.GET('/v1/outboxes/{outbox}', request)).data
  // A relay that has just shut down still counts as active.
  if (state === 'active') {
    output.info('waiting to see if the relay is still running')
    await sleep(io.environment, CONTACT_TIMEOUT_MS - ageMs! + 1)
  }
  const { data } = await http.DELETE('/v1/outboxes/{outbox}', request)
  await output.status(data, `deleted ${outbox}`)
}

/** Registers the commands that manage the cluster's records of outboxes. They need no database. */
export function addOutboxStatusCommands(group: CliCommand): void {
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  command('list')
    .alias('ls')
    .description('list outboxes, with their last contact and oldest row')
    .option('--prefix <text>', 'list only outboxes whose ID starts with this prefix', '')
    .addOption(countOption('outboxes'))
    .httpAction(outboxList)
    .details(
      'An outbox is active, stopped if its relay reports a problem, or silent if no relay is in contact.',
    )
    .examples('millrace outbox list')
  command('describe <id>')
    .description("show an outbox's backlog, rejected rows and warnings")
    .httpAction(outboxDescribe)
    .examples('millrace outbox describe outbox-5d1f')
  command('delete <id>')
    .alias('rm')
    .description('delete an abandoned outbox from the cluster')
    .httpAction(outboxDelete)
    .details(
      'The cluster forgets which rows it has applied. The table in PostgreSQL is unchanged. If the relay returns, it stops until you run `outbox reset`. You cannot delete an outbox that has an active relay.',
    )
    .examples('millrace outbox delete outbox-5d1f')
}
