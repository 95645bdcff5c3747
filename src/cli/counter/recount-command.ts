import type { RecountEvent, RecountTotalsEvent } from '../../extensions/counters/http/recount-route.ts'
import { CliError, EXIT_UNREACHABLE } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { formatTimestamp } from '../common/time-arguments.ts'
import { checkCounterName } from './counter-url-params.ts'

/**
 * Implements `counter recount`: recomputes counters from their increment history, and fails if a stored value
 * differs.
 */
async function counterRecount(
  { output, http }: HttpContext,
  namespace: string,
  name: string | undefined,
  { prefix }: { prefix?: string },
): Promise<void> {
  checkCounterName(namespace, name)
  const params = { path: { namespace }, query: { name, prefix } }
  const events = http.events<RecountEvent | RecountTotalsEvent>((client) =>
    client.GET('/v1/counter-namespaces/{namespace}/recount', { params }),
  )
  let counts: RecountTotalsEvent | null = null
  for await (const event of events) {
    if ('name' in event) await output.data(event, formatResult(event))
    else counts = event
  }
  if (counts === null)
    throw new CliError(
      'the broker closed the connection before the recount finished, so some counters were not verified; run the command again',
      EXIT_UNREACHABLE,
    )
  const { equal, different, unverified } = counts
  await output.data(counts, `${equal} equal, ${different} different, ${unverified} unverified`)
  if (different > 0)
    throw new CliError('recount found counters whose stored value differs from the recomputed value')
}

function formatResult({ name, outcome, value, recounted, since_ms: sinceMs, reason }: RecountEvent): string {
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
    .httpAction(counterRecount)
    .examples('millrace counter recount votes', 'millrace counter recount votes lunch')
}
