import type { Command } from 'commander'
import { dependenciesOf } from '../../src/extensions/scheduler/dag/dependencies.ts'
import { BrokerHttp, type ChangeOptions } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { nextText, type ShownSchedule, schedulePath } from '../schedule-http.ts'
import type { Wiring } from '../wiring.ts'

/** Something that is done with schedules that are there. */
interface Deed {
  readonly name: string
  readonly description: string
  readonly method: string
  /** The end of the path. */
  readonly path: string
  told(id: string, answer: object): string
  /** The order in which it can be done with several schedules; not said: any. */
  order?(http: BrokerHttp, ids: readonly string[]): Promise<readonly string[]>
}

const DEEDS: readonly Deed[] = [
  {
    name: 'trigger',
    description: 'run schedules now, even if they are paused',
    method: 'POST',
    path: '/trigger',
    told: (_, answer) => `triggered schedule run ${(answer as { readonly run_id: string }).run_id}`,
  },
  {
    name: 'pause',
    description: 'pause schedules until they are resumed',
    method: 'POST',
    path: '/pause',
    told: (id) => `paused schedule ${id}`,
  },
  {
    name: 'resume',
    description: 'resume paused schedules, skipping the runs that were due during the pause',
    method: 'POST',
    path: '/resume',
    told: (id, answer) => `resumed schedule ${id}, next run: ${nextText(answer as ShownSchedule)}`,
  },
  {
    name: 'delete',
    description: 'delete schedules',
    method: 'DELETE',
    path: '',
    told: (id) => `deleted schedule ${id}`,
    order: dependentsFirst,
  },
]

/** Schedules before those that they depend on, else as they were named. */
async function dependentsFirst(http: BrokerHttp, ids: readonly string[]): Promise<readonly string[]> {
  if (ids.length === 1) return ids
  const parents = new Map<string, readonly string[]>()
  for (const id of ids) {
    const shown = rightOf(await http.askJson('GET', schedulePath(id))) as ShownSchedule
    parents.set(
      id,
      dependenciesOf(shown.depends_on ?? {}).map((one) => one.id),
    )
  }
  const seen = new Set<string>()
  const ordered: string[] = []
  const visit = (id: string): void => {
    if (seen.has(id) || !parents.has(id)) return
    seen.add(id)
    for (const parent of parents.get(id)!) visit(parent)
    ordered.push(id)
  }
  for (const id of ids.toReversed()) visit(id)
  return ordered.reverse()
}

async function scheduleChange(
  io: Io,
  json: boolean,
  { method, path, told, order }: Deed,
  ids: readonly string[],
  options: ChangeOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const id of (await order?.(http, ids)) ?? ids) {
    const answer = rightOf(await http.askJson(method, schedulePath(id, path)))
    if (json) await io.out(`${JSON.stringify(answer)}\n`)
    else io.note(told(id, answer))
  }
  return EXIT_OK
}

/** The commands that do something with schedules. `begin` makes one of them, with the options of all its like. */
export function scheduleChangeCommands(begin: (words: string) => Command, wiring: Wiring): void {
  for (const deed of DEEDS) {
    const command = begin(`${deed.name} <name...>`)
      .description(deed.description)
      .action((ids: string[], options: ChangeOptions) =>
        wiring.local(command, (io, json) => scheduleChange(io, json, deed, ids, options)),
      )
    wiring.example(command, `millrace schedule ${deed.name} report`)
  }
}
