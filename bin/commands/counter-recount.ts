import type { Command } from 'commander'
import { nameFault } from '../../src/extensions/counters/counter-name.ts'
import { BrokerHttp, eventsOf, type HttpOption, problemError, withHttpOption } from '../broker-http.ts'
import { CliError, EXIT_OK, EXIT_UNREACHABLE, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { timeText } from '../record-format.ts'
import type { Wiring } from '../wiring.ts'

/** A counter that was counted again, as a broker tells it. */
interface Recounted {
  readonly name: string
  readonly outcome: 'equal' | 'different' | 'unverified'
  readonly value: string
  readonly recounted?: string
  readonly since_ms?: number
  readonly reason?: string
}

/** The numbers of counters by outcome, which the broker tells at last. */
type Counts = Readonly<Record<Recounted['outcome'], number>>

interface RecountOptions extends HttpOption {
  readonly prefix?: string
}

/** `counter recount`: has counters counted again, and fails where one is different. */
async function counterRecount(
  io: Io,
  json: boolean,
  namespace: string,
  name: string | undefined,
  { prefix, ...options }: RecountOptions,
): Promise<number> {
  const fault = nameFault(namespace, name)
  if (fault !== null) throw new CliError(fault, EXIT_USAGE)
  const query = new URLSearchParams({
    ...(name === undefined ? {} : { name }),
    ...(prefix === undefined ? {} : { prefix }),
  })
  const http = new BrokerHttp(io, options)
  const response = await http.ask(`/v1/counter-namespaces/${namespace}/recount?${query}`)
  if (!response.ok) throw problemError(await http.jsonOf(response))
  let counts: Counts | null = null
  for await (const event of eventsOf(response)) {
    if ('name' in (event as object)) {
      const counter = event as Recounted
      await io.out(`${json ? JSON.stringify(counter) : textOf(counter)}\n`)
    } else counts = event as Counts
  }
  if (counts === null)
    throw new CliError(
      'the broker closed the connection before the recount finished, so some counters were not verified; run the command again',
      EXIT_UNREACHABLE,
    )
  const { equal, different, unverified } = counts
  if (json) await io.out(`${JSON.stringify(counts)}\n`)
  else await io.out(`${equal} equal, ${different} different, ${unverified} unverified\n`)
  if (different > 0)
    throw new CliError('recount found counters whose stored value differs from the recomputed value')
  return EXIT_OK
}

function textOf({ name, outcome, value, recounted, since_ms: sinceMs, reason }: Recounted): string {
  if (outcome === 'unverified') return `${name} ${value}: unverified because ${reason}`
  const since = sinceMs === undefined ? '' : `, based on increments since ${timeText(sinceMs)}`
  return outcome === 'equal'
    ? `${name} ${value}: equal${since}`
    : `${name} ${value}: should be ${recounted}${since}`
}

/** Adds the command to its group. */
export function counterRecountCommand(group: Command, wiring: Wiring): void {
  const command = withHttpOption(group.command('recount <namespace> [name]'))
    .description('verify counters against their increment history; exit code 1 on a mismatch')
    .option('--prefix <prefix>', 'verify only counters whose name starts with this prefix')
    .action((namespace: string, name: string | undefined, options: RecountOptions) =>
      wiring.local(command, (io, json) => counterRecount(io, json, namespace, name, options)),
    )
  wiring.example(command, 'millrace counter recount votes', 'millrace counter recount votes lunch')
}
