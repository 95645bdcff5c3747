import type { Sketch } from '../../../../base/sketch/sketch.ts'
import type { ServiceSample } from '../../../../state-machine/service/service-metric.ts'
import { StateMap } from '../../../../state-machine/state-map.ts'
import type { CounterEvent } from '../counter-event.ts'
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
export function sketchBaseBytes(name: string): number {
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
