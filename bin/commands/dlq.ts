import type { Command } from 'commander'
import { jsonRecord } from '../../src/client/json-record.ts'
import { groupByTopic } from '../../src/client/position.ts'
import type { ConsumedRecord } from '../../src/client/record.ts'
import { findTopic, listTopics } from '../../src/client/topic-admin.ts'
import { isDeadLetter, storyOf } from '../../src/consumer/dead-letter.ts'
import { letterPartitions, newestRecords } from '../dead-letters.ts'
import { EXIT_OK } from '../exit-code.ts'
import { parseCount } from '../parse.ts'
import { timeText } from '../record-format.ts'
import type { Session } from '../session.ts'
import { renderTable } from '../table.ts'
import type { Wiring } from '../wiring.ts'
import { redriveCommand } from './dlq-redrive.ts'

/** The names by which dead-letter topics go: orders.dlq, orders-dlq, orders.DLT, orders-dlt. */
const NAMED = /[.-](?:dlq|dlt)$/i
/** Records of each partition that are looked into. */
const NEWEST_COUNT = 20

interface ShowOptions {
  readonly count: number
}

/** `dlq list`: the dead-letter topics, how much is in them, and why. */
async function dlqList(session: Session): Promise<number> {
  const { io, json, cluster } = session
  const topics = (await listTopics(cluster)).filter(({ internal }) => !internal)
  const partitions = topics.flatMap(({ name, partitions: list }) =>
    list.filter(({ leaderId }) => leaderId >= 0).map(({ index }) => ({ topic: name, partition: index })),
  )
  const newest = groupByTopic(await newestRecords(cluster, partitions, NEWEST_COUNT))
  const rows: (string | number)[][] = []
  for (const { name, partitions: list } of topics) {
    const letters = newest.get(name) ?? []
    if (!NAMED.test(name) && !isDeadLetter(letters.at(-1)?.headers ?? [])) continue
    const found = await letterPartitions(cluster, name, list.length, false)
    const records = found.reduce((sum, { start, end }) => sum + end - start, 0)
    const left = found.reduce((sum, { start, end, redriven }) => sum + redriven.missing(start, end), 0)
    const newestAt = letters.length === 0 ? null : timeText(letters.at(-1)!.timestampMs)
    const reasons = reasonsOf(letters)
    if (json)
      await io.out(`${JSON.stringify({ topic: name, records, pending: left, newest: newestAt, reasons })}\n`)
    else rows.push([name, records, left, newestAt ?? '-', reasons[0]?.reason ?? '-'])
  }
  if (json) return EXIT_OK
  if (rows.length === 0) {
    io.note('no dead-letter topics found')
    return EXIT_OK
  }
  const heading = [
    { title: 'TOPIC', name: true },
    { title: 'RECORDS', numeric: true },
    { title: 'PENDING', numeric: true },
    { title: 'NEWEST' },
    { title: 'REASON' },
  ]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** The reasons that records tell, the most frequent first. */
function reasonsOf(letters: readonly ConsumedRecord[]): { reason: string; count: number }[] {
  const counts = new Map<string, number>()
  for (const { headers } of letters) {
    const reason = storyOf(headers)?.reason ?? null
    if (reason !== null) counts.set(reason, (counts.get(reason) ?? 0) + 1)
  }
  return [...counts]
    .map(([reason, count]) => ({ reason, count }))
    .sort((one, other) => other.count - one.count)
}

/** `dlq show`: the newest records of a dead-letter topic, each with where it was and why it is there. */
async function dlqShow(session: Session, topic: string, { count }: ShowOptions): Promise<number> {
  const { io, json, cluster } = session
  const partitions = (await findTopic(cluster, topic)).partitions.map(({ index }) => ({
    topic,
    partition: index,
  }))
  const records = (await newestRecords(cluster, partitions, count)).slice(-count)
  if (json) {
    for (const record of records)
      await io.out(`${JSON.stringify({ ...jsonRecord(record, false), origin: storyOf(record.headers) })}\n`)
    return EXIT_OK
  }
  if (records.length === 0) {
    io.note(`no records in ${topic}`)
    return EXIT_OK
  }
  const rows = records.map(({ partition, offset, timestampMs, key, value, headers }) => {
    const story = storyOf(headers)
    const place = [story?.topic, story?.partition, story?.offset].filter((part) => part !== null)
    return [
      `${partition}/${offset}`,
      timeText(timestampMs),
      story === null ? '-' : place.join('/'),
      story?.reason ?? '-',
      key?.toString() ?? '-',
      value?.toString() ?? '-',
    ]
  })
  const heading = [
    { title: 'OFFSET', name: true },
    { title: 'TIME', name: true },
    { title: 'SOURCE', name: true },
    { title: 'REASON' },
    { title: 'KEY' },
    { title: 'VALUE' },
  ]
  await io.out(renderTable(heading, rows, { columns: io.columns, colour: io.colourOut }))
  return EXIT_OK
}

/** The `dlq` group of commands. */
export function dlqCommands(program: Command, wiring: Wiring): void {
  const group = program.command('dlq').description('inspect and redrive dead-letter topics')
  const list = group
    .command('list')
    .alias('ls')
    .description('list dead-letter topics and how many records await a redrive')
    .action(() => wiring.client(list, dlqList))
  wiring.details(
    list,
    'Lists topics whose name ends in .dlq, -dlq, .dlt or -dlt, and topics whose newest record has dead-letter headers. PENDING counts the records that have not been redriven. REASON is the most common failure reason among the newest records.',
  )
  wiring.example(list, 'millrace dlq list')
  const show = group
    .command('show <topic>')
    .description('show the newest dead-lettered records with their source and failure reason')
    .option('-n, --count <count>', 'number of records to show', parseCount, 10)
    .action((topic: string, options: ShowOptions) =>
      wiring.client(show, (session) => dlqShow(session, topic, options)),
    )
  wiring.example(show, 'millrace dlq show billing.dlq', 'millrace dlq show billing.dlq --count 1 --json')
  redriveCommand(group, wiring)
}
