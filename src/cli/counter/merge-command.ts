import type { CounterPage, CounterPart } from '../../../sdk/javascript/src/generated/paths.ts'
import type { Address } from '../../kafka-client/connection/address.ts'
import { CliError, usageError } from '../common/cli-error.ts'
import type { HttpContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import { BrokerHttpClient } from '../common/http/broker-http-client.ts'
import { hasHttpStatus, nullIfNotFound } from '../common/http/broker-http-error.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { parseHttpBrokers } from '../common/option-parsers.ts'
import { checkCounterName, counterPath } from './counter-url-params.ts'

interface MergeOptions {
  readonly from: readonly Address[]
  readonly origin: string
}

const PARTS_ROUTE = '/v1/counters/{namespace}/{name}/parts'
/**
 * The HTTP statuses that fail only one counter in `counter merge`: the other cluster's increments are
 * invalid, or the target counter has no capacity. The merge continues with the other counters.
 */
const PER_COUNTER_ERROR_STATUSES: readonly number[] = [400, 409]

/**
 * Implements `counter merge`: merges another cluster's increments into this cluster's counters and prints the
 * new values.
 */
async function counterMerge(
  { io, output, http }: HttpContext,
  namespace: string,
  names: readonly string[],
  { from, origin }: MergeOptions,
): Promise<void> {
  checkCounterName(namespace)
  const source = new BrokerHttpClient(io, { http: from })
  let count = 0
  let failedCount = 0
  let isDistinctCluster = false
  for await (const name of names.length > 0 ? names : listCounterNames(source, namespace)) {
    const params = { path: counterPath(namespace, name) }
    const request = source.GET(PARTS_ROUTE, { params })
    // The counter may have been deleted since it was listed.
    const parts = await (names.length > 0 ? request : request.catch(nullIfNotFound))
    if (parts === null) continue
    const { own } = parts.data
    if (!isDistinctCluster) isDistinctCluster = await verifyDistinctCluster(http, params.path, own)
    try {
      const { data } = await http.POST(PARTS_ROUTE, { params, body: { ...own, origin } })
      await output.data(data, `${name} ${data.value}`)
      count++
    } catch (error) {
      if (!hasHttpStatus(error, ...PER_COUNTER_ERROR_STATUSES)) throw error
      io.log(`failed to merge counter ${name}: ${error.message}`)
      failedCount++
    }
  }
  if (failedCount > 0) throw new CliError(`failed to merge ${failedCount} of ${count + failedCount} counters`)
  if (count === 0) output.info('no counters')
}

/**
 * Guards against merging a cluster into itself, which would count everything twice. Returns true if the
 * target's counter has a different creation epoch, or false if the target has no such counter yet.
 * @throws CliError if the epochs are equal
 */
async function verifyDistinctCluster(
  target: BrokerHttpClient,
  path: { namespace: string; name: string },
  { epoch }: CounterPart,
): Promise<boolean> {
  const parts = await target.GET(PARTS_ROUTE, { params: { path } }).catch(nullIfNotFound)
  if (parts === null) return false
  if (parts.data.own.epoch !== epoch) return true
  throw usageError(
    '--from points to this same cluster, so merging would count everything twice; give a broker of the cluster whose counters you want to merge',
  )
}

async function* listCounterNames(source: BrokerHttpClient, namespace: string): AsyncGenerator<string> {
  for (let cursor: string | null = ''; cursor !== null; ) {
    const params = { path: { namespace }, query: { cursor, limit: 1_000 } }
    const page: CounterPage = (await source.GET('/v1/counters/{namespace}', { params })).data
    for (const { name } of page.counters) yield name
    cursor = page.next
  }
}

/** Registers the `counter merge` command. */
export function addCounterMergeCommand(group: CliCommand): void {
  withHttpOption(group.command('merge <namespace> [name...]'))
    .description("merge another cluster's counters into this cluster (safe to repeat)")
    .requiredOption(
      '--from <host:port>',
      'HTTP address of a broker in the cluster to merge counters from',
      parseHttpBrokers,
    )
    .requiredOption(
      '--origin <name>',
      'your name for the cluster to merge counters from; use the same name in every merge',
    )
    .httpAction(counterMerge)
    .examples('millrace counter merge web --from berlin.example:9644 --origin berlin')
}
