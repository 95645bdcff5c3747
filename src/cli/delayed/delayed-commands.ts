import { EXIT_OK } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient, bodyOrThrow, type HttpOption } from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { renderTable } from '../common/io/table.ts'
import { parseCount } from '../common/option-parsers.ts'

/** A record that is waiting for its delivery time, as returned by the HTTP API. */
interface DelayedRecordResponse {
  readonly schedule_id: string
  readonly partition: number
  readonly offset: number
  readonly scheduled_for: string
}

/** One page of the pending records in a delay topic. */
interface DelayedRecordPage {
  readonly waiting: number
  readonly records: readonly DelayedRecordResponse[]
  readonly next: string | null
  readonly blocked_reason?: string
}

interface ListOptions extends HttpOption {
  readonly count: number
}

const PAGE_SIZE_MAX = 1_000

function delayedPath(...parts: readonly string[]): string {
  return ['/v1/delayed', ...parts.map(encodeURIComponent)].join('/')
}

async function fetchPage(
  http: BrokerHttpClient,
  topic: string,
  cursor: string,
  limit: number,
): Promise<DelayedRecordPage> {
  const query = new URLSearchParams({ cursor, limit: String(Math.min(PAGE_SIZE_MAX, limit)) })
  return bodyOrThrow(await http.requestJson('GET', `${delayedPath(topic)}?${query}`)) as DelayedRecordPage
}

/** Implements `delayed list`: lists the records in a delay topic that are waiting for their delivery time. */
async function delayedList(
  { io, json }: CommandContext,
  topic: string,
  { count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  const records: DelayedRecordResponse[] = []
  let page = await fetchPage(http, topic, '', count)
  records.push(...page.records)
  while (page.next !== null && records.length < count) {
    page = await fetchPage(http, topic, page.next, count - records.length)
    records.push(...page.records)
  }
  if (json) for (const record of records) await io.out(`${JSON.stringify(record)}\n`)
  else if (records.length === 0)
    io.log(`no pending records in ${topic}: no delayed record is waiting for delivery`)
  else {
    const columns = [
      { title: 'SCHEDULE-ID', name: true },
      { title: 'PARTITION', numeric: true },
      { title: 'OFFSET', numeric: true },
      { title: 'SCHEDULED-FOR' },
    ]
    const rows = records.map((row) => [row.schedule_id, row.partition, row.offset, row.scheduled_for])
    await io.out(renderTable(columns, rows, { columns: io.columns, colour: io.stdoutColour }))
  }
  if (page.blocked_reason !== undefined) io.log(`delivery from ${topic} is paused: ${page.blocked_reason}`)
  if (page.next !== null)
    io.log(`showing ${count} of ${page.waiting} pending records in the delay topic; use --count to show more`)
  return EXIT_OK
}

/** Implements `delayed count`: prints the number of pending records in each delay topic. */
async function delayedCount(
  { io, json }: CommandContext,
  topics: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const topic of topics) {
    const { waiting, blocked_reason: reason } = await fetchPage(http, topic, '', 0)
    if (reason !== undefined) io.log(`delivery from ${topic} is paused: ${reason}`)
    await io.out(json ? `${JSON.stringify({ topic, waiting })}\n` : `${topic} ${waiting}\n`)
  }
  return EXIT_OK
}

/** Implements `delayed cancel`: cancels pending delayed records, so that they are never delivered. */
async function delayedCancel(
  { io, json }: CommandContext,
  topic: string,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttpClient(io, options)
  for (const id of ids) {
    const cancelled = bodyOrThrow(await http.requestJson('DELETE', delayedPath(topic, id)))
    if (json) await io.out(`${JSON.stringify(cancelled)}\n`)
    else io.log(`cancelled delayed record ${id}`)
  }
  return EXIT_OK
}

/** Registers the `delayed` command and its subcommands. */
export function addDelayedCommands(program: CliCommand): void {
  const group = program
    .command('delayed')
    .description('inspect and cancel delayed records, which wait for a delivery time')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  command('list <topic>')
    .alias('ls')
    .description('list the delayed records that are still waiting in a delay topic')
    .option('--count <count>', 'maximum number of records to list', parseCount, 100)
    .localAction(delayedList)
    .examples('millrace delayed list orders.delay')
  command('count <topic...>')
    .description('count the delayed records that are still waiting in delay topics')
    .localAction(delayedCount)
    .examples('millrace delayed count orders.delay')
  command('cancel <topic> <schedule-id...>')
    .description('cancel delayed records so that they are never delivered')
    .localAction(delayedCancel)
    .examples('millrace delayed cancel orders.delay 0-17 reminder-42')
}
