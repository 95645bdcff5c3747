import type { Environment } from '../../../base/environment.ts'
import { isRefused, type Refused } from '../../../machine/answers.ts'
import { type Actor, SERVICE } from '../../../machine/system/service-access.ts'
import type { EffectRecord, PartitionId } from '../../../machine/system/system-machine.ts'
import { type Attempt, attemptRecord, breakerRecord, missedRecord } from '../attempt-record.ts'
import type { Cursor, Move } from '../cursor.ts'
import { deadLetter } from '../dead-letter.ts'
import { letterTopic } from '../dead-letter-topic.ts'
import { topicsOf } from '../definition.ts'
import type { WebhookBook } from '../webhook-book.ts'
import type { HaltReason, Letter, Progress, Webhook, WebhookReply } from '../webhook-command.ts'
import type { SourceScans } from './source-scans.ts'
import type { Delivery, Track } from './track.ts'

/** The surroundings of notes. */
interface NotePorts {
  /** Whether the machine has taken it shows at once, whether that is committed when the promise resolves. */
  submit(progress: Progress): { readonly isDecided: boolean; readonly reply: Promise<WebhookReply | Refused> }
  /** Has a topic made. */
  makeTopic(name: string, actor: Actor): void
  mayWrite(letter: Letter): boolean
  cursorOf(track: Track): Cursor | undefined
  /** The offset before which the machine has seen a partition, for all that are not apart. */
  seenOf(source: PartitionId): number
  /** The track of a webhook that has a cursor of this name by now. */
  trackOf(id: string, cursor: string): Track | undefined
  scans(): Iterable<SourceScans>
  /** Returns a check of whether the outbox has room for a dead letter. The check returns null if its topic does not exist. */
  acceptingTopics(): (letter: OwedLetter['letter']) => boolean | null
  /** There is room again. */
  onRoom(): void
  readonly environment: Environment
  /** Counts what is noted. */
  readonly counts: WebhookBook['counts']
}

interface OwedLetter {
  readonly track: Track
  letter: Letter
  /** The attempt after which it was given up: told with it, and not before, since until then it may be tried again. */
  readonly told: EffectRecord
  readonly byteLength: number
  /** Has the delivery count as over. Called once, when the letter is first in a command. */
  noted: () => void
}

/** All that is to be noted beside the tracks that have changed. */
interface Pending {
  readonly told: EffectRecord[]
  readonly letters: OwedLetter[]
  readonly halts: Map<string, HaltReason>
  readonly failing: Map<string, number | null>
  readonly dropped: { readonly id: string; readonly cursor: string }[]
  readonly forgotten: PartitionId[]
}

/** The content of one command, and whether there is room for the moves of tracks that have no letter in it. */
interface Taken extends Pending {
  readonly hasRoom: boolean
}

/**
 * The bytes of one command: of outcomes, of letters with the moves of their tracks, and of other moves. All of it is one decision, which has to
 * fit in a batch of 8 MB.
 */
const TOLD_BYTES_MAX = 2 * 1024 * 1024
const LETTERS_BYTES_MAX = 2 * 1024 * 1024
const MOVES_BYTES_MAX = 2 * 1024 * 1024
/** A letter that is larger than several may be is noted alone. Above this there is none: the record stays where it is. */
const LETTER_BYTES_MAX = 6 * 1024 * 1024
const DROPPED_MAX = 5_000
/** The size of a move without the name of its webhook, and of each delivery in it, as far as it is not smaller. */
const MOVE_BYTES = 100
const OPEN_BYTES = 12
/** The time for which outcomes are gathered: they are noted together. */
const GATHER_MS = 20
const AGAIN_MS = 100
/** The time after which it is noted how far all have looked, where nothing else is to be noted. */
const SEEN_MS = 2_000

/** Notes what has become of deliveries, all of it in one command at a time: after a crash, what was not noted is sent again. */
export class Notes {
  readonly #ports: NotePorts
  readonly #changed = new Set<Track>()
  #pending = nothingPending()
  /** Bytes of outcomes that wait to be noted, and that are in the command which is under way. */
  #toldBytes = 0
  #underWayBytes = 0
  #isNoting = false
  #isClosed = false
  #seenMs: number

  constructor(ports: NotePorts) {
    this.#ports = ports
    this.#seenMs = ports.environment.monotonicMs()
  }

  /** Whether so much waits to be noted that nothing is to be sent. */
  get isFull(): boolean {
    return this.#toldBytes + this.#underWayBytes >= TOLD_BYTES_MAX
  }

  close(): void {
    this.#isClosed = true
  }

  changed(track: Track): void {
    this.#changed.add(track)
    this.#begin()
  }

  attempt(delivery: Delivery, attempt: Attempt): void {
    this.#ports.counts[attempt.state]++
    this.#tell(attemptRecord(delivery, attempt))
    this.changed(delivery.track)
  }

  /** Some records were gone before they could be sent. */
  missed(track: Track, count: number): void {
    this.#ports.counts.missed += count
    this.#tell(missedRecord(track, count, this.#ports.environment.wallMs()))
    this.changed(track)
  }

  breaker(webhook: Webhook, state: 'opened' | 'closed'): void {
    this.#tell(breakerRecord(webhook, state, this.#ports.environment.wallMs()))
    this.#begin()
  }

  #tell(record: EffectRecord): void {
    this.#pending.told.push(record)
    this.#toldBytes += record.value!.length
  }

  halt(id: string, reason: HaltReason): void {
    this.#pending.halts.set(id, reason)
    this.#begin()
  }

  /** Since when there is nothing but failures; null: there was a success, also where it was about to be disabled. */
  failing(id: string, sinceMs: number | null): void {
    if (sinceMs === null && this.#pending.halts.get(id) === 'failing') this.#pending.halts.delete(id)
    this.#pending.failing.set(id, sinceMs)
    this.#begin()
  }

  /** A webhook is gone, and perhaps there is another one of its name. */
  end(id: string): void {
    this.#pending.halts.delete(id)
    this.#pending.failing.delete(id)
  }

  drop(id: string, cursor: string): void {
    this.#pending.dropped.push({ id, cursor })
    this.#begin()
  }

  /** A topic is gone: nobody looks at it any more. */
  forget(source: PartitionId): void {
    this.#pending.forgotten.push(source)
    this.#begin()
  }

  /** Owes a record that was given up to the topic for such. `noted`: it counts as over, together with that. */
  letter(delivery: Delivery, attempt: Attempt, noted: () => void): void {
    const { track } = delivery
    const { id, webhook } = track.outlet
    const record = deadLetter(delivery.record!, id, attempt.outcome)
    const told = attemptRecord(delivery, attempt)
    const byteLength = bytesOf(record) + bytesOf(told)
    this.#ports.counts.dead++
    // A webhook that no longer has the topic may belong to a user who cannot read it.
    if (byteLength > LETTER_BYTES_MAX || !topicsOf(webhook.definition).includes(track.topic)) {
      this.#tell(told)
      noted()
    } else {
      this.#pending.letters.push({ track, letter: letterOf(track, record), told, byteLength, noted })
    }
    this.#begin()
  }

  #begin(delayMs = GATHER_MS): void {
    if (this.#isNoting || this.#isClosed) return
    this.#isNoting = true
    this.#ports.environment.setTimer(delayMs, () => void this.#note())
  }

  /** Looks now and then whether something has to be noted that nobody has told of: how far all have looked, and what waits for a topic. */
  look(): void {
    if (this.#pending.letters.length > 0 || this.#isSeenDue) this.#begin()
  }

  /** Whether some scan has gone on for a while since it was noted where it is. */
  get #isSeenDue(): boolean {
    if (this.#ports.environment.monotonicMs() - this.#seenMs < SEEN_MS) return false
    for (const { main, notedOffset } of this.#ports.scans()) if (main.position > notedOffset) return true
    return false
  }

  async #note(): Promise<void> {
    if (this.#isClosed) return
    const taken = this.#take()
    const { told, letters, halts, failing, dropped, forgotten } = taken
    for (const letter of letters) {
      letter.noted()
      // Where it is not decided, the letter comes again, and the delivery is over all the same.
      letter.noted = () => {}
    }
    const nowMs = this.#ports.environment.monotonicMs()
    const isSeen = nowMs - this.#seenMs >= SEEN_MS
    const scans = isSeen ? [...this.#ports.scans()].filter((one) => one.main.position > one.notedOffset) : []
    const { moves, tracks, isWhole } = this.#movesOf(taken, scans)
    const seenScans = isWhole ? scans : []
    const seen = seenScans.map(({ main: { source, position } }) => ({ source, offset: position }))
    const { isDecided, reply } = this.#ports.submit({
      kind: 'progress',
      moves,
      dropped: dropped.filter(({ id, cursor }) => this.#ports.trackOf(id, cursor) === undefined),
      seen,
      forgotten,
      halts: [...halts].map(([id, reason]) => ({ id, reason })),
      failing: [...failing].map(([id, sinceMs]) => ({ id, sinceMs })),
      told: [...told, ...letters.map((owed) => owed.told)],
      letters: letters.map(({ letter }) => letter),
    })
    for (const track of tracks) track.noted(isDecided)
    if (isDecided) {
      if (isSeen && isWhole) this.#seenMs = nowMs
      for (const [index, scan] of seenScans.entries()) scan.notedOffset = seen[index]!.offset
      this.#underWayBytes = told.reduce((sum, record) => sum + record.value!.length, 0)
      this.#toldBytes -= this.#underWayBytes
    } else {
      for (const track of tracks) this.#changed.add(track)
      this.#putBack(taken)
    }
    this.#answered(isDecided, await reply)
  }

  /** Goes on when what was noted is committed. Where nobody knows whether it is, that shows when this leadership ends, and the worker with it. */
  #answered(isDecided: boolean, reply: WebhookReply | Refused): void {
    if (this.#isClosed) return
    const wasFull = this.isFull
    this.#underWayBytes = 0
    this.#isNoting = false
    if (!isRefused(reply) && reply.kind === 'missing')
      for (const topic of reply.topics) this.#ports.makeTopic(topic, SERVICE)
    if (!isDecided) this.#begin(AGAIN_MS)
    else if (this.#hasMore || this.#isSeenDue) this.#begin()
    if (wasFull && !this.isFull) this.#ports.onRoom()
  }

  get #hasMore(): boolean {
    const { told, letters, halts, failing, dropped, forgotten } = this.#pending
    const count =
      this.#changed.size + told.length + halts.size + failing.size + dropped.length + forgotten.length
    if (count > 0 || letters.length === 0) return count > 0
    const accepts = this.#ports.acceptingTopics()
    return letters.some(({ letter }) => accepts(letter) === true && this.#ports.mayWrite(letter))
  }

  /** Takes what one command can note. Letters wait until their topics exist and accept them, and their owners may write to them. */
  #take(): Taken {
    const { told, letters, dropped, ...others } = this.#pending
    const taken: OwedLetter[] = []
    const later: OwedLetter[] = []
    const tracks = new Set<Track>()
    let byteLength = 0
    let isFull = false
    const accepts = this.#ports.acceptingTopics()
    for (const owed of letters) {
      const { track } = owed
      if (!this.#ports.mayWrite(owed.letter)) {
        if (track.isGone) {
          owed.noted()
          continue
        }
        // Another user may have taken over the webhook.
        owed.letter = letterOf(track, owed.letter.record)
      }
      const isAccepted = accepts(owed.letter)
      const hasTopic = isAccepted === true && this.#ports.mayWrite(owed.letter)
      if (isAccepted === null) this.#ports.makeTopic(owed.letter.topic, owed.letter.owner)
      const withMove = owed.byteLength + (tracks.has(track) ? 0 : track.freshCount * OPEN_BYTES)
      // None overtakes another one.
      isFull ||= hasTopic && taken.length > 0 && byteLength + withMove > LETTERS_BYTES_MAX
      if (hasTopic && !isFull) {
        byteLength += withMove
        tracks.add(track)
        taken.push(owed)
      } else later.push(owed)
    }
    const isAlone = byteLength > LETTERS_BYTES_MAX
    const toldCount = isAlone ? 0 : countWithin(told, TOLD_BYTES_MAX)
    this.#pending = {
      ...nothingPending(),
      told: told.slice(toldCount),
      letters: later,
      dropped: dropped.slice(DROPPED_MAX),
    }
    return {
      ...others,
      told: told.slice(0, toldCount),
      letters: taken,
      dropped: dropped.slice(0, DROPPED_MAX),
      // What has become of a record is told before it counts as over: after a crash it may be told again, and is never left out.
      hasRoom: !isAlone && toldCount === told.length,
    }
  }

  /**
   * The moves of tracks: of those whose letters are noted, and as far as there is room of those that have changed, and of all that the scans have
   * offered records to. `isWhole`: all of these are noted.
   */
  #movesOf(
    { letters, hasRoom }: Taken,
    scans: readonly SourceScans[],
  ): { readonly moves: readonly Move[]; readonly tracks: ReadonlySet<Track>; readonly isWhole: boolean } {
    const { cursorOf, seenOf, trackOf } = this.#ports
    const moves: Move[] = []
    const tracks = new Set<Track>()
    const seen = new Set<Track['scan']>(scans.map(({ main }) => main))
    const ofLetters = letters.map(({ track }) => track)
    let bytesLeft = hasRoom ? MOVES_BYTES_MAX : 0
    for (const some of [ofLetters, this.#changed, ...scans.map(({ main }) => main.audience.tracks())])
      for (const track of some) {
        if (tracks.has(track)) continue
        if (bytesLeft <= 0 && some !== ofLetters) return { moves, tracks, isWhole: false }
        tracks.add(track)
        this.#changed.delete(track)
        // What is over for a webhook that is gone does not count for another one of its name.
        if (trackOf(track.outlet.id, track.name) !== track) continue
        const move = track.note(cursorOf(track), seenOf(track.source), seen.has(track.scan))
        if (move === null) continue
        moves.push(move)
        if (some !== ofLetters)
          bytesLeft -= MOVE_BYTES + move.id.length + (move.opened.length + move.closed.length) * OPEN_BYTES
      }
    return { moves, tracks, isWhole: true }
  }

  #putBack(taken: Pending): void {
    const since = this.#pending
    this.#pending = {
      told: [...taken.told, ...since.told],
      letters: [...taken.letters, ...since.letters],
      halts: new Map([...taken.halts, ...since.halts]),
      failing: new Map([...taken.failing, ...since.failing]),
      dropped: [...taken.dropped, ...since.dropped],
      forgotten: [...taken.forgotten, ...since.forgotten],
    }
  }
}

function letterOf({ outlet: { webhook }, topic, source }: Track, record: EffectRecord): Letter {
  return { topic: letterTopic(webhook.definition, topic), record, origin: source, owner: webhook.owner }
}

function nothingPending(): Pending {
  return { told: [], letters: [], halts: new Map(), failing: new Map(), dropped: [], forgotten: [] }
}

function bytesOf({ key, value, headers = [] }: EffectRecord): number {
  const ofHeaders = headers.reduce((sum, one) => sum + one.key.length + (one.value?.length ?? 0), 0)
  return (key?.length ?? 0) + (value?.length ?? 0) + ofHeaders
}

/** The number of records that have no more bytes together; one at least. */
function countWithin(records: readonly EffectRecord[], bytesMax: number): number {
  let bytesLeft = bytesMax
  let count = 0
  while (count < records.length && bytesLeft > 0) bytesLeft -= bytesOf(records[count++]!)
  return count
}
