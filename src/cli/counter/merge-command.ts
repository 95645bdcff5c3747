import type { Address } from '../../sdk/kafka/address.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../common/cli-error.ts'
import type { CommandContext } from '../common/command-context.ts'
import type { CliCommand } from '../common/command-runner.ts'
import {
  BrokerHttpClient,
  bodyOrThrow,
  type HttpOption,
  problemError,
} from '../common/http/broker-http-client.ts'
import { withHttpOption } from '../common/http/http-options.ts'
import { parseHttpBrokers } from '../common/option-parsers.ts'
import { counterPath } from './counter-api.ts'

interface MergeOptions extends HttpOption {
  readonly from: readonly Address[]
  readonly origin: string
}

/** One page of the source cluster's counter list. */
interface CounterPage {
  readonly counters: readonly { readonly name: string }[]
  readonly next: string | null
}

/** A counter's contributions by cluster. `own` is the contribution of the responding cluster. */
interface CounterParts {
  readonly own: { readonly epoch: number }
}

const NOT_FOUND = 404
/**
 * HTTP statuses for a contribution that is invalid, or for which the target counter has no capacity. The
 * merge continues with the other counters.
 */
const PER_COUNTER_ERROR_STATUSES: readonly number[] = [400, 409]

/**
 * Implements `counter merge`: merges another cluster's increments into this cluster's counters and prints the
 * new values.
 */
async function counterMerge(
  { io, json }: CommandContext,
  namespace: string,
  names: readonly string[],
  { from, origin, ...options }: MergeOptions,
): Promise<number> {
  const source = new BrokerHttpClient(io, { http: from })
  const target = new BrokerHttpClient(io, options)
  let count = 0
  let failedCount = 0
  let isDistinctCluster = false
  for await (const name of names.length > 0 ? names : listCounterNames(source, namespace)) {
    const path = counterPath(namespace, name, 'parts')
    const sourceResponse = await source.requestJson('GET', path)
    // The counter may have been deleted since it was listed.
    if (sourceResponse.status === NOT_FOUND && names.length === 0) continue
    const { own } = bodyOrThrow(sourceResponse) as CounterParts
    if (!isDistinctCluster) isDistinctCluster = await verifyDistinctCluster(target, path, own)
    const response = await target.requestJson('POST', path, { ...own, origin })
    if (PER_COUNTER_ERROR_STATUSES.includes(response.status)) {
      io.log(`failed to merge counter ${name}: ${problemError(response).message}`)
      failedCount++
      continue
    }
    const merged = bodyOrThrow(response) as { readonly value: string }
    await io.out(json ? `${JSON.stringify(merged)}\n` : `${name} ${merged.value}\n`)
    count++
  }
  if (failedCount > 0) throw new CliError(`failed to merge ${failedCount} of ${count + failedCount} counters`)
  if (count === 0 && !json) io.log('no counters')
  return EXIT_OK
}

/**
 * Guards against merging a cluster into itself, which would count everything twice. Returns true if the
 * target's counter has a different creation epoch, or false if the target has no such counter yet.
 * @throws CliError if the epochs are equal
 */
async function verifyDistinctCluster(
  target: BrokerHttpClient,
  path: string,
  { epoch }: CounterParts['own'],
): Promise<boolean> {
  const response = await target.requestJson('GET', path)
  if (response.status === NOT_FOUND) return false
  if ((bodyOrThrow(response) as CounterParts).own.epoch !== epoch) return true
  throw new CliError(
    '--from points to this same cluster, so merging would count everything twice; give a broker of the cluster whose counters you want to merge',
    EXIT_USAGE,
  )
}

async function* listCounterNames(source: BrokerHttpClient, namespace: string): AsyncGenerator<string> {
  for (let cursor: string | null = ''; cursor !== null; ) {
    const query = new URLSearchParams({ cursor, limit: '1000' })
    const page = bodyOrThrow(
      await source.requestJson('GET', `${counterPath(namespace)}?${query}`),
    ) as CounterPage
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
    .localAction(counterMerge)
    .examples('millrace counter merge web --from berlin.example:9644 --origin berlin')
}
