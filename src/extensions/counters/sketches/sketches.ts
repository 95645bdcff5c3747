import type { Sketch } from '../../../base/sketch/sketch.ts'
import { StateMap } from '../../../machine/state-map.ts'
import type { SystemSample } from '../../../machine/system/system-metric.ts'
import type { CounterEvent } from '../counter-event.ts'
import type { Namespace } from '../namespace.ts'
import type { SketchEvent } from './sketch-event.ts'
import { NOTHING, SKETCH_KINDS, type SketchKey, type SketchKind, unpackedSketch } from './sketch-kind.ts'

/** A sketch, and the counter that it belongs to. */
interface Kept {
  readonly namespace: string
  readonly name: string
  readonly kind: SketchKind
  readonly sketch: Sketch<SketchKey>
}

/** Memory of a sketch beside what was added to it. */
export function sketchBytes(name: string): number {
  return 600 + 4 * name.length
}

/** The sketches of all counters that one machine owns. */
export class Sketches {
  readonly #all = new StateMap<string, Kept>()
  /** The number of sketches of each kind. */
  readonly #counts = new Map(SKETCH_KINDS.map((kind) => [kind, 0]))

  find(kind: SketchKind, namespace: string, name: string): Sketch<SketchKey> | undefined {
    return this.#all.get(idOf(kind, namespace, name))?.sketch
  }

  /** A sketch in bytes; that of a counter without one says nothing. */
  packed(kind: SketchKind, namespace: string, name: string): Buffer {
    return this.find(kind, namespace, name)?.packed() ?? NOTHING
  }

  /** Whether a counter has any. */
  has(namespace: string, name: string): boolean {
    return SKETCH_KINDS.some((kind) => this.#all.has(idOf(kind, namespace, name)))
  }

  /** True: the event is about nothing else. */
  apply(event: CounterEvent, known: Namespace): event is SketchEvent {
    switch (event.kind) {
      case 'deleted':
      case 'emptied':
        for (const kind of SKETCH_KINDS) this.#delete(idOf(kind, event.namespace, event.name), known)
        return event.kind === 'emptied'
      case 'sketched': {
        const { sketch: kind, namespace, name, packed } = event
        const id = idOf(kind, namespace, name)
        this.#delete(id, known)
        const sketch = unpackedSketch(kind, packed)
        this.#all.set(id, { namespace, name, kind, sketch })
        this.#counts.set(kind, this.#counts.get(kind)! + 1)
        known.sketchCount++
        known.memory.add(sketchBytes(name) + sketch.byteLength)
        return true
      }
      case 'noted': {
        const sketch = this.find(event.sketch, event.namespace, event.name)
        if (sketch === undefined) return true
        const before = sketch.byteLength
        for (const [key, by] of event.additions) sketch.add(key, by)
        known.memory.add(sketch.byteLength - before)
        return true
      }
      default:
        return false
    }
  }

  #delete(id: string, namespace: Namespace): void {
    const known = this.#all.get(id)
    if (known === undefined) return
    this.#all.delete(id)
    this.#counts.set(known.kind, this.#counts.get(known.kind)! - 1)
    namespace.sketchCount--
    namespace.memory.add(-sketchBytes(known.name) - known.sketch.byteLength)
  }

  *checkpoint(): Generator<SketchEvent, void, undefined> {
    for (const [, { namespace, name, kind, sketch }] of this.#all.entriesOfNow())
      yield { kind: 'sketched', namespace, name, sketch: kind, packed: sketch.packed() }
  }

  *samples(): Generator<SystemSample, void, undefined> {
    for (const [kind, value] of this.#counts) yield { labels: { kind }, value }
  }
}

/** A namespace has no spaces. */
function idOf(kind: SketchKind, namespace: string, name: string): string {
  return `${kind} ${namespace} ${name}`
}
