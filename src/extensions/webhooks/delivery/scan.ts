import type { Environment, Timer } from '../../../base/environment.ts'
import { Turn } from '../../../base/turn.ts'
import type { Actor } from '../../../machine/system/service-access.ts'
import type { SourcePage, SourceTopics } from '../../../machine/system/source-topics.ts'
import type { PartitionId, SourceRecord } from '../../../machine/system/system-machine.ts'
import { WEBHOOK_HEADER } from '../../../protocol/webhook-calls.ts'
import { LookedAt } from '../choice/looked-at.ts'
import { Audience } from './audience.ts'
import type { Track } from './track.ts'

/** The surroundings of scans. */
export interface ScanPorts {
  readonly sourceTopics: Pick<SourceTopics, 'follow'>
  readonly environment: Environment
  /** A track has moved, by itself: it is to be noted where it is. */
  moved(track: Track): void
  /** Retention has taken records away before a track came to them. */
  missed(track: Track, count: number): void
}

/** The time for which a scan waits for webhooks that have no room, before it goes on without them. */
const PATIENCE_MS = 500
const AGAIN_MS = 200

/** A reader of one partition for all tracks that are at the same place. */
export class Scan {
  readonly source: PartitionId
  readonly topic: string
  position: number
  readonly audience = new Audience()
  /** Tracks whose webhooks had no room for more. */
  readonly #full = new Set<Track>()
  readonly #ports: ScanPorts
  /** The scan that it may catch up with; null: it is that, or is for a replay. */
  readonly #main: Scan | null
  /** Takes tracks that have no room. */
  readonly #splitOff: (track: Track) => void
  readonly #firstPosition: number
  #hasBegun = false
  #isRunning = false
  #isClosed = false
  #wake: () => void = () => {}

  constructor(
    ports: ScanPorts,
    source: PartitionId,
    topic: string,
    position: number,
    main: Scan | null,
    splitOff: (track: Track) => void,
  ) {
    this.#ports = ports
    this.source = source
    this.topic = topic
    this.position = position
    this.#firstPosition = position
    this.#main = main
    this.#splitOff = splitOff
  }

  /** Whether it has nobody to read for. */
  get isIdle(): boolean {
    return this.audience.size === 0
  }

  /** The first position that a track may have which joins. */
  get firstPosition(): number {
    return this.#hasBegun ? this.position : this.#firstPosition
  }

  /** Takes a track that has been offered everything before its position, or looks again at what one of its own asks for. */
  join(track: Track): void {
    if (this.audience.has(track)) this.leave(track)
    if (this.#hasBegun) {
      if (this.isIdle) this.position = Math.max(this.position, track.position)
    } else this.position = this.isIdle ? track.position : Math.min(this.position, track.position)
    track.scan = this
    this.audience.add(track)
    if (track.outlet.isFull) this.#full.add(track)
    // It may wait for one that is full, and not for this one.
    this.#wake()
    if (!this.#isRunning && !this.#isClosed) void this.#run()
  }

  leave(track: Track): void {
    this.audience.delete(track)
    this.#full.delete(track)
    track.scan = null
    this.#wake()
  }

  /** Some webhook has room again, or wants other records. */
  wake(): void {
    this.#wake()
  }

  close(): void {
    this.#isClosed = true
    this.#wake()
  }

  async #run(): Promise<void> {
    this.#isRunning = true
    const turn = new Turn(this.#ports.environment)
    // Whoever joins has others join in the same turn.
    await turn.next()
    while (!this.#isClosed && !this.isIdle) {
      await this.#untilRoom()
      if (this.#isClosed || this.isIdle) break
      const { position } = this
      // From now on it never goes back: it would wait for more where there is enough.
      this.#hasBegun = true
      const page = await this.#ports.sourceTopics.follow(this.source, position, () => this.#readers())
      // Whoever has joined meanwhile may have none.
      await this.#untilRoom()
      if (this.#isClosed) break
      if (page === null) await this.#pause(AGAIN_MS)
      else if (position === this.position) await this.#hand(page, turn)
      if (turn.isOver) await turn.next()
    }
    this.#isRunning = false
  }

  *#readers(): Iterable<Actor> {
    for (const track of this.audience.tracks()) yield track.reader
  }

  /** Offers a page of records. Where many look at each, others are let in between, and what joins or leaves then does so at `position`. */
  async #hand({ startOffset, endOffset, records }: SourcePage, turn: Turn): Promise<void> {
    const firstOffset = Math.min(startOffset, this.#untilOffset)
    if (firstOffset > this.position) {
      for (const track of this.audience.tracks())
        if (track.position < firstOffset) this.#ports.missed(track, firstOffset - track.position)
      this.position = firstOffset
    }
    for (const record of records) {
      if (record.offset >= this.#untilOffset) break
      if (record.offset < this.position) continue
      this.#offer({ source: this.source, topic: this.topic, ...record })
      this.position = record.offset + 1
      if (!turn.isOver) continue
      await turn.next()
      if (this.#isClosed || this.isIdle) return
    }
    this.position = Math.max(this.position, Math.min(this.#untilOffset, endOffset))
    if (this.position >= this.#untilOffset) this.#end()
  }

  /** The place where it ends: that of the scan which it catches up with, or the end of what is delivered again. */
  get #untilOffset(): number {
    if (this.#main !== null) return this.#main.position
    const [track] = this.audience.tracks()
    return track?.until ?? Number.POSITIVE_INFINITY
  }

  #end(): void {
    for (const track of [...this.audience.tracks()]) {
      this.leave(track)
      if (this.#main !== null) {
        track.goApart(false)
        this.#main.join(track)
      }
      this.#ports.moved(track)
    }
  }

  #offer(record: SourceRecord): void {
    const looked = new LookedAt(record)
    const addressee = looked.header(WEBHOOK_HEADER) ?? null
    // Whoever has sent it to one webhook has chosen it.
    const tracks = addressee === null ? this.audience.of(looked) : this.audience.ofWebhook(addressee)
    for (const track of tracks)
      if (record.offset >= track.position && (addressee !== null || track.outlet.choice.wants(looked))) {
        track.outlet.offer(track, record)
        if (track.outlet.isFull) this.#full.add(track)
      }
  }

  /** Waits for webhooks that have no room. Where others have, they are left behind: at once if they are few, else after a while. */
  async #untilRoom(): Promise<void> {
    const { environment } = this.#ports
    const endMs = environment.monotonicMs() + PATIENCE_MS
    while (!this.#isClosed) {
      for (const track of this.#full) if (!track.outlet.isFull) this.#full.delete(track)
      const full = this.#full.size
      if (full === 0) return
      const { size } = this.audience
      const nowMs = environment.monotonicMs()
      if (full < size && (full * 2 <= size || nowMs >= endMs)) {
        for (const track of this.#full) {
          this.leave(track)
          this.#splitOff(track)
        }
        return
      }
      await this.#pause(full === size ? null : endMs - nowMs)
    }
  }

  /** Waits until it is woken, or some time is over; null: for as long as it takes. */
  #pause(ms: number | null): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | null = null
      this.#wake = () => {
        timer?.cancel()
        this.#wake = () => {}
        resolve()
      }
      if (ms !== null) timer = this.#ports.environment.setTimer(ms, this.#wake)
    })
  }
}
