import { validateCounterName } from '../../extensions/counters/counter-name.ts'
import { CliError, EXIT_OK, EXIT_UNREACHABLE, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  BrokerHttpClient,
  type HttpOption,
  problemError,
  readServerSentEvents,
} from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatTimestamp } from '../common/time-arguments.ts'

/** The result of recomputing one counter from its history, as streamed by the broker. */
interface RecountResult {
  readonly name: string
  readonly outcome: 'equal' | 'different' | 'unverified'
  readonly value: string
  readonly recounted?: string
  readonly since_ms?: number
  readonly reason?: string
}

/** The number of counters with each outcome. The broker sends it as the last event of a recount. */
type RecountSummary = Readonly<Record<RecountResult['outcome'], number>>

interface RecountOptions extends HttpOption {
  readonly prefix?: string
}

/**
 * Implements `counter recount`: recomputes counters from their increment history, and fails if a stored value
 * differs.
 */
async function counterRecount(
  { io, json }: CommandContext,
  namespace: string,
  name: string | undefined,
  { prefix, ...options }: RecountOptions,
): Promise<number> {
  const errorMessage = validateCounterName(namespace, name)
  if (errorMessage !== null) throw new CliError(errorMessage, EXIT_USAGE)
  const query = new URLSearchParams({
    ...(name === undefined ? {} : { name }),
    ...(prefix === undefined ? {} : { prefix }),
  })
  const http = new BrokerHttpClient(io, options)
  const response = await http.request(`/v1/counter-namespaces/${namespace}/recount?${query}`)
  if (!response.ok) throw problemError(await http.readJson(response))
  let counts: RecountSummary | null = null
  for await (const event of readServerSentEvents(response)) {
    if ('name' in (event as object)) {
      const counter = event as RecountResult
      await io.out(`${json ? JSON.stringify(counter) : formatResult(counter)}\n`)
    } else counts = event as RecountSummary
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

function formatResult({ name, outcome, value, recounted, since_ms: sinceMs, reason }: RecountResult): string {
  if (outcome === 'unverified') return `${name} ${value}: unverified because ${reason}`
  const since = sinceMs === undefined ? '' : `, based on increments since ${formatTimestamp(sinceMs)}`
  return outcome === 'equal'
    ? `${name} ${value}: equal${since}`
    : `${name} ${value}: should be ${recounted}${since}`
}

/** Registers the `counter recount` command. */
export function addCounterRecountCommand(group: CliCommand): void {
  withHttpOption(group.command('recount <namespace> [name]'))
    .description('verify counters against their increment history; exit code 1 on a mismatch')
    .option('--prefix <prefix>', 'verify only counters whose name starts with this prefix')
    .localAction(counterRecount)
    .examples('millrace counter recount votes', 'millrace counter recount votes lunch')
}
