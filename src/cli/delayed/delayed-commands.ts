import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { countOption, fetchPages } from '../common/http/fetch-pages.ts'
import { withHttpOption } from '../common/http/http-options.ts'

/** Implements `delayed list`: lists the records in a delay topic that are waiting for their delivery time. */
async function delayedList(context: HttpContext, topic: string, { count }: { count: number }): Promise<void> {
  const { io, output, http } = context
  const { items, hasMore, lastPage } = await fetchPages('records', count, (query) =>
    http.GET('/v1/delayed/{topic}', { params: { path: { topic }, query } }),
  )
  await output.list(items, {
    hasMore,
    empty: `no pending records in ${topic}: no delayed record is waiting for delivery`,
    columns: [
      { title: 'SCHEDULE-ID', name: true, value: (record) => record.schedule_id },
      { title: 'PARTITION', numeric: true, value: (record) => record.partition },
      { title: 'OFFSET', numeric: true, value: (record) => record.offset },
      { title: 'SCHEDULED-FOR', value: (record) => record.scheduled_for },
    ],
  })
  const { blocked_reason: reason } = lastPage!
  if (reason !== undefined) io.log(`delivery from ${topic} is paused: ${reason}`)
}

/** Implements `delayed count`: prints the number of pending records in each delay topic. */
async function delayedCount({ io, output, http }: HttpContext, topics: readonly string[]): Promise<void> {
  for (const topic of topics) {
    const params = { path: { topic }, query: { limit: 0 } }
    const { waiting, blocked_reason: reason } = (await http.GET('/v1/delayed/{topic}', { params })).data
    if (reason !== undefined) io.log(`delivery from ${topic} is paused: ${reason}`)
    await output.data({ topic, waiting }, `${topic} ${waiting}`)
  }
}

/** Implements `delayed cancel`: cancels pending delayed records, so that they are never delivered. */
async function delayedCancel(context: HttpContext, topic: string, ids: readonly string[]): Promise<void> {
  const { output, http } = context
  for (const id of ids) {
    const params = { path: { topic, schedule_id: id } }
    const { data } = await http.DELETE('/v1/delayed/{topic}/{schedule_id}', { params })
    await output.status(data, `cancelled delayed record ${id}`)
  }
}

/** Registers the `delayed` command and its subcommands. */
export function addDelayedCommands(program: CliCommand): void {
  const group = program
    .command('delayed')
    .description('inspect and cancel delayed records, which wait for a delivery time')
  const command = (usage: string): CliCommand => withHttpOption(group.command(usage))
  command('list <topic>')
    .alias('ls')
    .description('list the delayed records that are still waiting in a delay topic, by due time')
    .addOption(countOption('records'))
    .httpAction(delayedList)
    .examples('millrace delayed list delay.orders')
  command('count <topic...>')
    .description('count the delayed records that are still waiting in delay topics')
    .httpAction(delayedCount)
    .examples('millrace delayed count delay.orders')
  command('cancel <topic> <schedule-id...>')
    .description('cancel delayed records so that they are never delivered')
    .httpAction(delayedCancel)
    .examples('millrace delayed cancel delay.orders 0-17 reminder-42')
}
