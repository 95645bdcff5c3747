import type { Command } from 'commander'
import type { Address } from '../../src/client/address.ts'
import { BrokerHttp, type HttpOption, problemError, withHttpOption } from '../broker-http.ts'
import { counterPath, rightOf } from '../counter-http.ts'
import { CliError, EXIT_OK, EXIT_USAGE } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseHttpBrokers } from '../parse.ts'
import type { Wiring } from '../wiring.ts'

interface MergeOptions extends HttpOption {
  readonly from: readonly Address[]
  readonly origin: string
}

/** A page of counters of the other cluster. */
interface Page {
  readonly counters: readonly { readonly name: string }[]
  readonly next: string | null
}

/** The parts of a counter, of which its own cluster has made one. */
interface Parts {
  readonly own: { readonly epoch: number }
}

const NOT_FOUND = 404
/** The other cluster says no part, or one for which the counter here has no room: those of other counters may be all right. */
const REFUSED: readonly number[] = [400, 409]

/** `counter merge`: brings in what another cluster has added to counters, and shows what they come to. */
async function counterMerge(
  io: Io,
  json: boolean,
  namespace: string,
  names: readonly string[],
  { from, origin, ...options }: MergeOptions,
): Promise<number> {
  const there = new BrokerHttp(io, { http: from })
  const here = new BrokerHttp(io, options)
  let count = 0
  let failedCount = 0
  let isOther = false
  for await (const name of names.length > 0 ? names : namesIn(there, namespace)) {
    const path = counterPath(namespace, name, 'parts')
    const told = await there.askJson('GET', path)
    // It may have been deleted since it was listed.
    if (told.status === NOT_FOUND && names.length === 0) continue
    const { own } = rightOf(told) as Parts
    if (!isOther) isOther = await isFromElsewhere(here, path, own)
    const answer = await here.askJson('POST', path, { ...own, origin })
    if (REFUSED.includes(answer.status)) {
      io.note(`failed to merge counter ${name}: ${problemError(answer).message}`)
      failedCount++
      continue
    }
    const merged = rightOf(answer) as { readonly value: string }
    await io.out(json ? `${JSON.stringify(merged)}\n` : `${name} ${merged.value}\n`)
    count++
  }
  if (failedCount > 0) throw new CliError(`failed to merge ${failedCount} of ${count + failedCount} counters`)
  if (count === 0 && !json) io.note('no counters')
  return EXIT_OK
}

/**
 * True: the counter is here too, and began at another time than there. False: it is not here yet. A cluster that brought in its own counters
 * would have them twice.
 */
async function isFromElsewhere(here: BrokerHttp, path: string, { epoch }: Parts['own']): Promise<boolean> {
  const answer = await here.askJson('GET', path)
  if (answer.status === NOT_FOUND) return false
  if ((rightOf(answer) as Parts).own.epoch !== epoch) return true
  throw new CliError(
    '--from points to this same cluster, so merging would count everything twice; give a broker of the cluster whose counters you want to merge',
    EXIT_USAGE,
  )
}

async function* namesIn(there: BrokerHttp, namespace: string): AsyncGenerator<string> {
  for (let cursor: string | null = ''; cursor !== null; ) {
    const query = new URLSearchParams({ cursor, limit: '1000' })
    const page = rightOf(await there.askJson('GET', `${counterPath(namespace)}?${query}`)) as Page
    for (const { name } of page.counters) yield name
    cursor = page.next
  }
}

/** Adds the command to its group. */
export function counterMergeCommand(group: Command, wiring: Wiring): void {
  const merge = withHttpOption(group.command('merge <namespace> [name...]'))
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
    .action((namespace: string, names: string[], options: MergeOptions) =>
      wiring.local(merge, (io, json) => counterMerge(io, json, namespace, names, options)),
    )
  wiring.example(merge, 'millrace counter merge web --from berlin.example:9644 --origin berlin')
}
