import type { Command } from 'commander'
import { BrokerHttp, type HttpOption, withHttpOption } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseCount } from '../parse.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'

/** A record that waits, as a broker shows it. */
interface ShownRecord {
  readonly schedule_id: string
  readonly partition: number
  readonly offset: number
  readonly scheduled_for: string
}

/** A page of them. */
interface ShownPage {
  readonly waiting: number
  readonly records: readonly ShownRecord[]
  readonly next: string | null
  readonly blocked_reason?: string
}

interface ListOptions extends HttpOption {
  readonly count: number
}

const PAGE_MAX = 1_000

function pathOf(...parts: readonly string[]): string {
  return ['/v1/delayed', ...parts.map(encodeURIComponent)].join('/')
}

async function pageOf(http: BrokerHttp, topic: string, cursor: string, limit: number): Promise<ShownPage> {
  const query = new URLSearchParams({ cursor, limit: String(Math.min(PAGE_MAX, limit)) })
  return rightOf(await http.askJson('GET', `${pathOf(topic)}?${query}`)) as ShownPage
}

/** `delayed list`: the records that wait in a topic. */
async function delayedList(
  io: Io,
  json: boolean,
  topic: string,
  { count, ...options }: ListOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  const records: ShownRecord[] = []
  let page = await pageOf(http, topic, '', count)
  records.push(...page.records)
  while (page.next !== null && records.length < count) {
    page = await pageOf(http, topic, page.next, count - records.length)
    records.push(...page.records)
  }
  if (json) for (const record of records) await io.out(`${JSON.stringify(record)}\n`)
  else if (records.length === 0)
    io.note(`no pending records in ${topic}: no delayed record is waiting for delivery`)
  else {
    const heading = [
      { title: 'SCHEDULE-ID', name: true },
      { title: 'PARTITION', numeric: true },
      { title: 'OFFSET', numeric: true },
      { title: 'SCHEDULED-FOR' },
    ]
    const rows = records.map((one) => [one.schedule_id, one.partition, one.offset, one.scheduled_for])
    await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  }
  if (page.blocked_reason !== undefined) io.note(`delivery from ${topic} is paused: ${page.blocked_reason}`)
  if (page.next !== null)
    io.note(
      `showing ${count} of ${page.waiting} pending records in the delay topic; use --count to show more`,
    )
  return EXIT_OK
}

/** `delayed count`: how many records wait in each topic. */
async function delayedCount(
  io: Io,
  json: boolean,
  topics: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const topic of topics) {
    const { waiting, blocked_reason: reason } = await pageOf(http, topic, '', 0)
    if (reason !== undefined) io.note(`delivery from ${topic} is paused: ${reason}`)
    await io.out(json ? `${JSON.stringify({ topic, waiting })}\n` : `${topic} ${waiting}\n`)
  }
  return EXIT_OK
}

/** `delayed cancel`: takes back records that wait. */
async function delayedCancel(
  io: Io,
  json: boolean,
  topic: string,
  ids: readonly string[],
  options: HttpOption,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const id of ids) {
    const cancelled = rightOf(await http.askJson('DELETE', pathOf(topic, id)))
    if (json) await io.out(`${JSON.stringify(cancelled)}\n`)
    else io.note(`cancelled delayed record ${id}`)
  }
  return EXIT_OK
}

/** The `delayed` group of commands. */
export function delayedCommands(program: Command, wiring: Wiring): void {
  const group = program
    .command('delayed')
    .description('inspect and cancel delayed records, which wait for a delivery time')
  const command = (words: string): Command => withHttpOption(group.command(words))
  const list = command('list <topic>')
    .alias('ls')
    .description('list the delayed records that are still waiting in a delay topic')
    .option('--count <count>', 'maximum number of records to list', parseCount, 100)
    .action((topic: string, options: ListOptions) =>
      wiring.local(list, (io, json) => delayedList(io, json, topic, options)),
    )
  wiring.example(list, 'millrace delayed list orders.delay')
  const count = command('count <topic...>')
    .description('count the delayed records that are still waiting in delay topics')
    .action((topics: string[], options: HttpOption) =>
      wiring.local(count, (io, json) => delayedCount(io, json, topics, options)),
    )
  wiring.example(count, 'millrace delayed count orders.delay')
  const cancel = command('cancel <topic> <schedule-id...>')
    .description('cancel delayed records so that they are never delivered')
    .action((topic: string, ids: string[], options: HttpOption) =>
      wiring.local(cancel, (io, json) => delayedCancel(io, json, topic, ids, options)),
    )
  wiring.example(cancel, 'millrace delayed cancel orders.delay 0-17 reminder-42')
}
