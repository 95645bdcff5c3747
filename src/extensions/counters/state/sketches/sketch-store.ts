import { getOrCreate } from '../../../../base/collections.ts'
import { HyperLogLog } from '../../../../base/sketch/hyperloglog.ts'
import type { Sketch } from '../../../../base/sketch/sketch.ts'
import type { ServiceSample } from '../../../../state-machine/service/status/service-metric.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { CounterLimitError, MemoryReservations } from '../memory-reservations.ts'
import type { NamespaceState } from '../namespace-state.ts'
import type { SketchEvent } from './sketch-event.ts'
import { decodeSketch, EMPTY_SKETCH, SKETCH_KINDS, type SketchKey, type SketchKind } from './sketch-kind.ts'

/** A sketch, and the counter that it belongs to. */
interface StoredSketch {
  readonly namespace: string
  readonly name: string
  readonly kind: SketchKind
  readonly sketch: Sketch<SketchKey>
}

/** Returns the estimated memory in bytes of an empty sketch for the named counter. */
function sketchBaseBytes(name: string): number {
  return 600 + 4 * name.length
}

/** Stores the distinct-count, top-k and quantile sketches of all counters on one partition. */
export class SketchStore {
  readonly #byId = new StateMap<string, StoredSketch>()
  /** The number of sketches of each kind. */
  readonly #counts = new Map(SKETCH_KINDS.map((kind) => [kind, 0]))

  find(kind: SketchKind, namespace: string, name: string): Sketch<SketchKey> | undefined {
    return this.#byId.get(sketchId(kind, namespace, name))?.sketch
  }

  /** Serializes a counter's sketch. Returns an empty buffer if the counter has none. */
  encode(kind: SketchKind, namespace: string, name: string): Buffer {
    return this.find(kind, namespace, name)?.encode() ?? EMPTY_SKETCH
  }

  /** Returns whether a counter has a sketch of any kind. */
  has(namespace: string, name: string): boolean {
    return SKETCH_KINDS.some((kind) => this.#byId.has(sketchId(kind, namespace, name)))
  }

  /**
   * Applies a counter event to the sketches. Returns true if the event affects only sketches and needs no
   * further handling.
   */
  apply(event: CounterEvent, stored: NamespaceState): event is SketchEvent {
    switch (event.kind) {
      case 'deleted':
      case 'sketches-cleared':
        for (const kind of SKETCH_KINDS) this.#delete(sketchId(kind, event.namespace, event.name), stored)
        return event.kind === 'sketches-cleared'
      case 'sketch-set': {
        const { sketch: kind, namespace, name, encoded } = event
        const id = sketchId(kind, namespace, name)
        this.#delete(id, stored)
        const sketch = decodeSketch(kind, encoded)
        this.#byId.set(id, { namespace, name, kind, sketch })
        this.#counts.set(kind, this.#counts.get(kind)! + 1)
        stored.sketchCount++
        stored.memory.add(sketchBaseBytes(name) + sketch.byteLength)
        return true
      }
      case 'sketch-updated': {
        const sketch = this.find(event.sketch, event.namespace, event.name)
        if (sketch === undefined) return true
        const before = sketch.byteLength
        for (const [key, by] of event.increments) sketch.add(key, by)
        stored.memory.add(sketch.byteLength - before)
        return true
      }
      default:
        return false
    }
  }

  #delete(id: string, namespace: NamespaceState): void {
    const stored = this.#byId.get(id)
    if (stored === undefined) return
    this.#byId.delete(id)
    this.#counts.set(stored.kind, this.#counts.get(stored.kind)! - 1)
    namespace.sketchCount--
    namespace.memory.add(-sketchBaseBytes(stored.name) - stored.sketch.byteLength)
  }

  *checkpoint(): Generator<SketchEvent, void, undefined> {
    for (const [, { namespace, name, kind, sketch }] of this.#byId.checkpointEntries())
      yield { kind: 'sketch-set', namespace, name, sketch: kind, encoded: sketch.encode() }
  }

  *samples(): Generator<ServiceSample, void, undefined> {
    for (const [kind, value] of this.#counts) yield { labels: { kind }, value }
  }
}

/** Returns the map key of a sketch. The key is unambiguous because a namespace cannot contain spaces. */
function sketchId(kind: SketchKind, namespace: string, name: string): string {
  return `${kind} ${namespace} ${name}`
}

/** Adds one element, item or value to a counter's distinct-count, top-k or quantile sketch. */
export interface SketchUpdate {
  readonly kind: 'sketch-update'
  readonly name: string
  readonly sketch: SketchKind
  readonly key: SketchKey
  /** The number of occurrences. Ignored for distinct counts. */
  readonly by: number
  /** The time of the update in Unix seconds. If absent or negative, the current time is used. */
  readonly atS?: number
}

/** Merges a serialized HyperLogLog sketch into a counter's distinct count. */
export interface SketchUnion {
  readonly kind: 'union'
  readonly name: string
  readonly encoded: Buffer
}

/** The result of a sketch update: 1 if the sketch changed, 0 if not, or a memory limit error. */
type UpdateResult = { readonly value: 0 | 1 } | CounterLimitError

/** A sketch and the updates staged for it in the current batch. */
interface StagedSketch {
  readonly sketch: Sketch<SketchKey>
  /**
   * Whether the sketch belongs to the stored state and must not be mutated. Otherwise it is new or a copy.
   */
  readonly isStored: boolean
  /** The updates not yet applied to the sketch, as occurrences per key. */
  readonly updates: Map<SketchKey, number>
}

/** The staged changes to one counter's sketches. */
interface StagedCounter {
  readonly namespace: string
  readonly name: string
  /** Whether this batch has discarded the counter's stored sketches. */
  isCleared: boolean
  readonly staged: Map<SketchKind, StagedSketch>
}

/**
 * Stages the sketch updates for one batch of counter operations. Updates that change nothing are not logged.
 */
export class SketchChanges {
  readonly #sketches: SketchStore
  readonly #memory: MemoryReservations
  readonly #counters = new Map<string, StagedCounter>()

  constructor(sketches: SketchStore, memory: MemoryReservations) {
    this.#sketches = sketches
    this.#memory = memory
  }

  update(namespace: string, { name, sketch: kind, key, by }: SketchUpdate): UpdateResult {
    const { sketch, isStored, updates } = this.#stagedSketch(namespace, name, kind)
    const growth = sketch.growthBytes(key, by)
    if (growth === null) return { value: 0 }
    const existing = updates.get(key)
    const bytes = growth + (isStored || updates.size > 0 ? 0 : sketchBaseBytes(name))
    const rejection = existing === undefined ? this.#memory.reserve(namespace, bytes) : null
    if (rejection !== null) return rejection
    updates.set(key, (existing ?? 0) + by)
    return { value: existing === undefined ? 1 : 0 }
  }

  merge(namespace: string, { name, encoded }: SketchUnion): UpdateResult {
    const before = this.encode('uniques', namespace, name)
    const sketch = HyperLogLog.decode(before)
    const beforeBytes = sketch.byteLength
    sketch.merge(HyperLogLog.decode(encoded))
    if (sketch.encode().equals(before)) return { value: 0 }
    const rejection = this.#memory.reserve(namespace, sketch.byteLength - beforeBytes + sketchBaseBytes(name))
    if (rejection !== null) return rejection
    this.#stagedCounter(namespace, name).staged.set('uniques', {
      sketch,
      isStored: false,
      updates: new Map(),
    })
    return { value: 1 }
  }

  /**
   * Serializes a counter's sketch, including staged updates. Returns an empty sketch if the counter has none.
   */
  encode(kind: SketchKind, namespace: string, name: string): Buffer {
    const { sketch, updates } = this.#stagedSketch(namespace, name, kind)
    const before = sketch.encode()
    return updates.size === 0 ? before : applyUpdates(decodeSketch(kind, before), updates).encode()
  }

  /** Discards the sketches of a counter that is reset or deleted. */
  clear(namespace: string, name: string): void {
    const counter = this.#stagedCounter(namespace, name)
    counter.isCleared = true
    counter.staged.clear()
  }

  #stagedCounter(namespace: string, name: string): StagedCounter {
    const id = `${namespace} ${name}`
    return getOrCreate(this.#counters, id, () => ({ namespace, name, isCleared: false, staged: new Map() }))
  }

  #stagedSketch(namespace: string, name: string, kind: SketchKind): StagedSketch {
    const { isCleared, staged: byKind } = this.#stagedCounter(namespace, name)
    return getOrCreate(byKind, kind, () => {
      const stored = isCleared ? undefined : this.#sketches.find(kind, namespace, name)
      const sketch = stored ?? decodeSketch(kind, EMPTY_SKETCH)
      return { sketch, isStored: stored !== undefined, updates: new Map() }
    })
  }

  /**
   * Yields the log events for the staged sketch changes. They must follow the events for the counter values.
   * Call only once.
   */
  *events(): Generator<SketchEvent, void, undefined> {
    for (const { namespace, name, isCleared, staged } of this.#counters.values()) {
      if (isCleared && this.#sketches.has(namespace, name))
        yield { kind: 'sketches-cleared', namespace, name }
      for (const [kind, { sketch, isStored, updates }] of staged) {
        const target = { namespace, name, sketch: kind }
        if (isStored && updates.size > 0)
          yield { kind: 'sketch-updated', ...target, increments: [...updates] }
        if (isStored || sketch.byteLength + updates.size === 0) continue
        yield { kind: 'sketch-set', ...target, encoded: applyUpdates(sketch, updates).encode() }
      }
    }
  }
}

function applyUpdates(sketch: Sketch<SketchKey>, updates: ReadonlyMap<SketchKey, number>): Sketch<SketchKey> {
  for (const [key, by] of updates) sketch.add(key, by)
  return sketch
}
