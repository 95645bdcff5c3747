import type { Environment } from '../../../base/environment.ts'
import { type Actor, SERVICE } from '../../../machine/system/service-access.ts'
import type { PartitionId, SourceRecord } from '../../../machine/system/system-machine.ts'
import { WEBHOOK_CALLS_TOPIC } from '../../../protocol/webhook-calls.ts'
import type { Choice } from '../choice/choice.ts'
import type { Cursor, Move } from '../cursor.ts'
import type { Webhook } from '../webhook-command.ts'
import { pauseMs } from './retry-plan.ts'

/** A record on its way to a webhook. */
export interface Delivery {
  readonly track: Track
  readonly offset: number
  /** The attempts that count, and have failed. */
  attempts: number
  /** The 429 responses since the last failover. They do not count as attempts. */
  throttles: number
  /** The receiver's request sequence number when this record first failed or was throttled; 0 if that was before a failover. */
  failedAtSequence: number
  /** The time before which there is no other, as it is noted; ms since 1970. */
  dueMs: number
  /** The same by the clock that does not jump, by which it waits. */
  waitsUntilMs: number
  /** Records of one lane go one after the other; null: it waits for none. */
  lane: string | null
  /** null: it is to be read again before it is sent. */
  record: SourceRecord | null
}

/** Creates a delivery that has had no attempt. Its record is not in memory yet. */
export function newDelivery(track: Track, offset: number, lane: string | null): Delivery {
  return {
    track,
    offset,
    attempts: 0,
    throttles: 0,
    failedAtSequence: 0,
    dueMs: 0,
    waitsUntilMs: 0,
    lane,
    record: null,
  }
}

/** Returns whether the record has failed or been throttled before. */
export function isRetry({ attempts, throttles }: Delivery): boolean {
  return attempts + throttles > 0
}

/** The webhook that a track leads to, as it is offered records. */
interface Recipient {
  readonly id: string
  readonly webhook: Webhook
  readonly choice: Choice
  /** Whether it takes no more just now. */
  readonly isFull: boolean
  offer(track: Track, record: SourceRecord): void
}

/** The reader of a partition for all tracks that are at its place. */
interface TrackReader {
  readonly position: number
  join(track: Track): void
  leave(track: Track): void
  wake(): void
}

/**
 * The deliveries that a cursor has as open, in the order of their offsets. Their records and lanes are not known yet. None waits for longer than
 * its pause can be: the clock by which the worker before this one has noted the time may have been hours ahead.
 */
export function openDeliveries(
  track: Track,
  open: Cursor['open'],
  environment: Environment,
): readonly Delivery[] {
  const { retry = {} } = track.outlet.webhook.definition
  const nowMs = environment.wallMs()
  return [...open]
    .sort(([one], [other]) => one - other)
    .map(([offset, { attempts, dueMs: notedMs }]) => {
      const dueMs = Math.min(notedMs, nowMs + (pauseMs(retry, attempts, 1) ?? 0))
      const waitsUntilMs = environment.monotonicMs() + dueMs - nowMs
      return { ...newDelivery(track, offset, null), attempts, dueMs, waitsUntilMs }
    })
}

/** The way of a webhook through one partition: a cursor, and what the worker knows beyond what is noted in it. */
export class Track {
  readonly outlet: Recipient
  /** The name of the cursor. */
  readonly name: string
  readonly source: PartitionId
  readonly topic: string
  readonly until: number | null
  isApart: boolean
  /** The webhook does not read this partition any more, or there is none: what is under way counts for nobody. */
  isGone = false
  #position: number
  #scan: TrackReader | null = null
  readonly deliveries = new Map<number, Delivery>()
  /** The offsets of deliveries that no note has, in ascending order. */
  readonly #fresh = new Set<number>()
  #finished: number[] = []
  #changed = new Set<Delivery>()
  /** Whether it is elsewhere than the cursor says, also where nothing was delivered. */
  #hasLeft = false
  /** The content of the last note, until it counts. */
  #taken: {
    readonly finished: number[]
    readonly changed: Set<Delivery>
    readonly opened: Move['opened']
    readonly hasLeft: boolean
  } | null = null

  constructor(
    outlet: Recipient,
    name: string,
    topic: string,
    cursor: Omit<Cursor, 'open'>,
    position: number,
  ) {
    this.outlet = outlet
    this.name = name
    this.topic = topic
    this.source = cursor.source
    this.until = cursor.until
    this.isApart = cursor.isApart
    this.#position = position
  }

  /** On whose behalf the partition is read. The scheduler has already authorized the calls that it writes. */
  get reader(): Actor {
    return this.topic === WEBHOOK_CALLS_TOPIC ? SERVICE : this.outlet.webhook.owner
  }

  /** All before it were offered to the webhook. */
  get position(): number {
    return this.#scan === null ? this.#position : Math.max(this.#position, this.#scan.position)
  }

  /** The scan that offers it records; null: none does. */
  get scan(): TrackReader | null {
    return this.#scan
  }

  set scan(scan: TrackReader | null) {
    this.#position = this.position
    this.#scan = scan
  }

  /** The number of deliveries that no note has. */
  get freshCount(): number {
    return this.#fresh.size
  }

  /** `isNoted`: the cursor has it as open. */
  add(delivery: Delivery, isNoted = false): void {
    this.deliveries.set(delivery.offset, delivery)
    if (!isNoted) this.#fresh.add(delivery.offset)
  }

  /** It is over: to be noted. */
  finish({ offset }: Delivery): void {
    this.deliveries.delete(offset)
    this.#fresh.delete(offset)
    this.#finished.push(offset)
  }

  /** Its attempts have changed: to be noted. */
  change(delivery: Delivery): void {
    this.#changed.add(delivery)
  }

  /** It goes by itself from now on, or with the others again: to be noted. */
  goApart(isApart: boolean): void {
    if (this.isApart === isApart) return
    this.isApart = isApart
    this.#hasLeft = true
  }

  /**
   * The move that notes what has changed; null: nothing has. `seenOffset`: what lies before it the machine has seen for all that are not apart, so
   * that of such a track all is noted there that is not over. `isWhole`: the machine is about to say so of everything before `position`.
   */
  note(cursor: Cursor | undefined, seenOffset: number, isWhole: boolean): Move | null {
    const isChanged = this.#finished.length > 0 || this.#changed.size > 0 || this.#hasLeft
    const isEnded = this.until !== null && this.position >= this.until && this.deliveries.size === 0
    if (!isChanged && !isEnded && !(isWhole && this.#fresh.size > 0)) return null
    const finished = this.#finished
    const changed = this.#changed
    const opened: [number, number, number][] = []
    for (const { offset, attempts, dueMs } of changed)
      if (this.deliveries.has(offset)) opened.push([offset, attempts, dueMs])
    // Nothing that is open or over may lie behind `next`: it would be offered again.
    const lastSeen = isWhole ? Number.POSITIVE_INFINITY : this.isApart ? -1 : seenOffset - 1
    let lastOffset = finished.reduce((one, other) => Math.max(one, other), lastSeen)
    for (const [offset] of opened) lastOffset = Math.max(lastOffset, offset)
    let next = this.position
    for (const offset of this.#fresh) {
      const delivery = this.deliveries.get(offset)!
      if (changed.has(delivery)) continue
      if (offset > lastOffset) {
        next = offset
        break
      }
      opened.push([offset, delivery.attempts, delivery.dueMs])
    }
    this.#finished = []
    this.#changed = new Set()
    this.#taken = { finished, changed, opened, hasLeft: this.#hasLeft }
    this.#hasLeft = false
    const closed = finished.filter((offset) => cursor?.open.has(offset) === true)
    const { name, source, until, isApart } = this
    return { id: this.outlet.id, cursor: name, source, next, until, isApart, closed, opened }
  }

  /** The note counts, or it does not and is to be made again. */
  noted(isDone: boolean): void {
    const taken = this.#taken
    this.#taken = null
    if (taken === null) return
    if (isDone) {
      for (const [offset] of taken.opened) this.#fresh.delete(offset)
      return
    }
    this.#hasLeft ||= taken.hasLeft
    this.#finished = [...taken.finished, ...this.#finished]
    for (const delivery of taken.changed) this.#changed.add(delivery)
  }
}
