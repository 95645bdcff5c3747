import type { Sketch } from '../../../base/sketch/sketch.ts'
import { UniqueSketch } from '../../../base/sketch/unique-sketch.ts'
import type { NoRoom, Reservations } from '../reservations.ts'
import type { SketchEvent } from './sketch-event.ts'
import { NOTHING, type SketchKey, type SketchKind, unpackedSketch } from './sketch-kind.ts'
import { type Sketches, sketchBytes } from './sketches.ts'

/** An addition to a sketch of a counter. */
export interface Note {
  readonly kind: 'note'
  readonly name: string
  readonly sketch: SketchKind
  readonly key: SketchKey
  /** The number of times, where that counts. */
  readonly by: number
  /** The second since 1970 in which it was made; not said, or below 0: now. */
  readonly atS?: number
}

/** The addition of all different elements that a packed sketch knows. */
export interface Union {
  readonly kind: 'union'
  readonly name: string
  readonly packed: Buffer
}

/** The result of an addition: 1 where the sketch is another by it, else 0. */
type Noting = { readonly value: 0 | 1 } | NoRoom

/** A sketch that something was added to. */
interface Open {
  readonly sketch: Sketch<SketchKey>
  /** Whether the sketch is the machine's, which is not to be changed here; else it is new, or a copy. */
  readonly isKept: boolean
  /** The additions that are not in it yet. */
  readonly additions: Map<SketchKey, number>
}

/** The changes of one counter's sketches. */
interface OfCounter {
  readonly namespace: string
  readonly name: string
  /** Whether the sketches of before are gone. */
  isEmptied: boolean
  readonly open: Map<SketchKind, Open>
}

/** Additions to sketches that are decided together. One that changes nothing is not written down. */
export class SketchChanges {
  readonly #sketches: Sketches
  readonly #memory: Reservations
  readonly #counters = new Map<string, OfCounter>()

  constructor(sketches: Sketches, memory: Reservations) {
    this.#sketches = sketches
    this.#memory = memory
  }

  note(namespace: string, { name, sketch: kind, key, by }: Note): Noting {
    const { sketch, isKept, additions } = this.#openOf(namespace, name, kind)
    const growth = sketch.growthOf(key, by)
    if (growth === null) return { value: 0 }
    const known = additions.get(key)
    const bytes = growth + (isKept || additions.size > 0 ? 0 : sketchBytes(name))
    const rejection = known === undefined ? this.#memory.reserve(namespace, bytes) : null
    if (rejection !== null) return rejection
    additions.set(key, (known ?? 0) + by)
    return { value: known === undefined ? 1 : 0 }
  }

  unite(namespace: string, { name, packed }: Union): Noting {
    const before = this.packed('uniques', namespace, name)
    const sketch = UniqueSketch.unpacked(before)
    const beforeBytes = sketch.byteLength
    sketch.merge(UniqueSketch.unpacked(packed))
    if (sketch.packed().equals(before)) return { value: 0 }
    const rejection = this.#memory.reserve(namespace, sketch.byteLength - beforeBytes + sketchBytes(name))
    if (rejection !== null) return rejection
    this.#of(namespace, name).open.set('uniques', { sketch, isKept: false, additions: new Map() })
    return { value: 1 }
  }

  /** A sketch in bytes, with what was added here; that of a counter without one says nothing. */
  packed(kind: SketchKind, namespace: string, name: string): Buffer {
    const { sketch, additions } = this.#openOf(namespace, name, kind)
    const before = sketch.packed()
    return additions.size === 0 ? before : addAll(unpackedSketch(kind, before), additions).packed()
  }

  /** The counter begins anew, or is gone. */
  empty(namespace: string, name: string): void {
    const counter = this.#of(namespace, name)
    counter.isEmptied = true
    counter.open.clear()
  }

  #of(namespace: string, name: string): OfCounter {
    const id = `${namespace} ${name}`
    const known = this.#counters.get(id)
    if (known !== undefined) return known
    const counter = { namespace, name, isEmptied: false, open: new Map<SketchKind, Open>() }
    this.#counters.set(id, counter)
    return counter
  }

  #openOf(namespace: string, name: string, kind: SketchKind): Open {
    const { isEmptied, open: all } = this.#of(namespace, name)
    const open = all.get(kind)
    if (open !== undefined) return open
    const kept = isEmptied ? undefined : this.#sketches.find(kind, namespace, name)
    const sketch = kept ?? unpackedSketch(kind, NOTHING)
    const begun = { sketch, isKept: kept !== undefined, additions: new Map<SketchKey, number>() }
    all.set(kind, begun)
    return begun
  }

  /** The events that make them last, behind those of the counters. To be asked for once. */
  *events(): Generator<SketchEvent, void, undefined> {
    for (const { namespace, name, isEmptied, open } of this.#counters.values()) {
      if (isEmptied && this.#sketches.has(namespace, name)) yield { kind: 'emptied', namespace, name }
      for (const [kind, { sketch, isKept, additions }] of open) {
        const of = { namespace, name, sketch: kind }
        if (isKept && additions.size > 0) yield { kind: 'noted', ...of, additions: [...additions] }
        if (isKept || sketch.byteLength + additions.size === 0) continue
        yield { kind: 'sketched', ...of, packed: addAll(sketch, additions).packed() }
      }
    }
  }
}

function addAll(sketch: Sketch<SketchKey>, additions: ReadonlyMap<SketchKey, number>): Sketch<SketchKey> {
  for (const [key, by] of additions) sketch.add(key, by)
  return sketch
}
