import type { ServiceContext } from '../../../../state-machine/service/service-machine.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { NamespaceState } from '../namespace-state.ts'
import type { SketchStore } from '../sketches/sketch-store.ts'
import { ChangeFeed } from './change-feed.ts'
import { type Contributions, contributionsBytes } from './contributions.ts'
import type { LocalEpochs } from './local-epochs.ts'

/** Lists the counters that changed after `cursor`, and starts tracking the local cluster's contribution to them. */
export interface ExportCommand {
  readonly kind: 'export'
  readonly namespace: string
  readonly cursor: string
  /** The approximate size of the page. It has at least one counter, if any has changed. */
  readonly bytesMax: number
}

/** One partition's page of changed counters. `uniques` is a serialized HyperLogLog, or empty. */
export interface ExportReply {
  readonly exported: readonly {
    readonly name: string
    readonly parts: Contributions
    readonly uniques: Buffer
  }[]
  readonly cursor: string
  readonly hasMore: boolean
  /** The memory limit because of which counters were left for a later page, or null. */
  readonly limit: string | null
}

/** Decides an `ExportCommand`. The reply must wait until the events are committed. */
export function exportChanges(
  command: ExportCommand,
  stored: NamespaceState | undefined,
  sketches: SketchStore,
  epochs: LocalEpochs,
  context: ServiceContext,
): { readonly reply: ExportReply; readonly events: readonly CounterEvent[] } {
  const { namespace, bytesMax } = command
  const exported: ExportReply['exported'][number][] = []
  const events: CounterEvent[] = []
  const reply = { exported, cursor: command.cursor, hasMore: false, limit: null as string | null }
  if (stored === undefined) return { reply, events }
  stored.feed ??= new ChangeFeed(context.uniqueId(), stored.counts.checkpointEntries())
  const postponed: string[] = []
  let bytes = 0
  let growthBytes = 0
  for (const [name, cursor] of stored.feed.after(command.cursor)) {
    reply.hasMore = bytes >= bytesMax
    if (reply.hasMore) break
    reply.cursor = cursor
    const before = stored.parts.get(name)
    const value = stored.valueAt(name, context.wallMs)
    const parts = before ?? epochs.firstContributions(stored, name, value ?? 0)
    bytes += contributionsBytes(parts) / 2 + 3 * name.length
    if (value === null) continue
    if (before === undefined) {
      growthBytes += contributionsBytes(parts)
      reply.limit ??= stored.memory.rejection(growthBytes)
      if (reply.limit !== null) {
        postponed.push(name)
        continue
      }
      events.push({ kind: 'parts', namespace, name, parts })
    }
    const uniques = sketches.encode('uniques', namespace, name)
    bytes += uniques.length
    exported.push({ name, parts, uniques })
  }
  for (const name of postponed) stored.feed.touch(name)
  return { reply, events }
}

/** Updates a namespace's feed for an applied event. A change of the contributions also has a `counted` event. */
export function recordInFeed(feed: ChangeFeed, event: CounterEvent): void {
  if (event.kind === 'counted') for (const [name] of event.counts) feed.touch(name)
  else if (event.kind === 'deleted') feed.remove(event.name)
  else if ((event.kind === 'sketch-set' || event.kind === 'sketch-updated') && event.sketch === 'uniques')
    feed.touch(event.name)
}
