import type { Timer } from '../../../base/environment.ts'
import type { PendingRequest } from '../../../base/http-sender.ts'
import { Turn } from '../../../base/turn.ts'
import type { Uuid } from '../../../base/uuid.ts'
import { partitionKey } from '../../../machine/system/outbox.ts'
import type { SourceTopic } from '../../../machine/system/source-topics.ts'
import type { PartitionId } from '../../../machine/system/system-machine.ts'
import type { SystemWorker, WorkerSurroundings } from '../../../machine/system/system-worker.ts'
import { redactingSender } from '../credentials.ts'
import { topicsOf } from '../definition.ts'
import { denialOfWebhook } from '../rights.ts'
import { type HeldWebhook, OPEN_BYTES, type WebhookBook } from '../webhook-book.ts'
import { WebhookCipher } from '../webhook-cipher.ts'
import type { Webhook, WebhookCommand, WebhookReply } from '../webhook-command.ts'
import { HeldRecords } from './held-records.ts'
import { laterWords } from './later-words.ts'
import { Notes } from './notes.ts'
import { Outlet } from './outlet.ts'
import { RecordLoader } from './record-loader.ts'
import type { ScanPorts } from './scan.ts'
import { SendingTurns } from './sending-turns.ts'
import { SourceScans } from './source-scans.ts'
import { Track } from './track.ts'

/** A webhook as the worker has it. */
interface Served {
  /** Another one of the same name is another webhook. */
  readonly held: HeldWebhook
  readonly outlet: Outlet
  /** By the names of their cursors. */
  readonly tracks: Map<string, Track>
}

/** A partition, and the name of its topic. */
interface Place {
  readonly source: PartitionId
  readonly topic: string
}

/** The time after which it is looked for topics that were made or have grown. */
const LOOK_MS = 500

/** Delivers for the webhooks of one machine, for as long as that is led here. It knows more than the book, and notes it there. */
export class WebhookWorker implements SystemWorker {
  readonly #book: WebhookBook
  readonly #around: WorkerSurroundings<WebhookCommand, WebhookReply>
  readonly #cipher: WebhookCipher
  /** The IDs of the secrets keys when the paused webhooks were last tried. */
  #keyIds = ''
  #undecryptableCount = 0
  readonly #notes: Notes
  readonly #loader: RecordLoader
  readonly #records: HeldRecords
  readonly #pending = new Set<PendingRequest>()
  readonly #turns: SendingTurns
  readonly #scanPorts: ScanPorts
  readonly #served = new Map<string, Served>()
  readonly #scans = new Map<string, SourceScans>()
  /** Webhooks that a client has changed. */
  readonly #changed = new Set<string>()
  /** The topics that webhooks name, as they were found last; null: not there. */
  readonly #topics = new Map<string, SourceTopic | null>()
  /** Whether a webhook was changed or deleted, which may have been the last one of a topic. */
  #mayHaveLeft = false
  #timer: Timer | null = null
  /** Topics that cursors refer to and that this broker's metadata lacks. They may be new or deleted. */
  #unknownTopics = new Set<Uuid>()
  /** Topics that a read barrier has confirmed as deleted, while their cursors are being dropped. */
  #deletedTopics = new Set<Uuid>()
  #isConfirming = false
  /** The version of the permissions against which the webhooks were last checked. */
  #accessVersion: number
  /** The webhooks that come now are new: those that there were are served. */
  #hasBegun = false
  #isClosed = false

  constructor(book: WebhookBook, around: WorkerSurroundings<WebhookCommand, WebhookReply>) {
    this.#book = book
    this.#around = around
    this.#cipher = new WebhookCipher(around.keyring)
    this.#records = new HeldRecords(book.memory.cache)
    this.#accessVersion = around.access.version
    const { environment, lookups, sourceTopics } = around
    this.#loader = new RecordLoader(lookups, environment)
    this.#turns = new SendingTurns(environment)
    this.#notes = new Notes({
      counts: book.counts,
      submit: (progress) => {
        book.hasNoted = false
        const reply = around.submit(progress)
        return { isDecided: book.hasNoted, reply }
      },
      environment,
      makeTopic: (name, actor) => lookups.makeTopic(name, actor),
      mayWrite: ({ owner, topic }) => around.access.mayWrite(owner, topic),
      acceptingTopics: () => {
        const saturated = around.saturatedTopics()
        return ({ topic: name, owner }) => {
          const topic = sourceTopics.find(name)
          return topic === null ? null : !saturated.has(topic.topicId) && !around.isOutboxFull(owner?.name)
        }
      },
      cursorOf: ({ outlet, name }) => book.get(outlet.id)?.cursors.get(name),
      seenOf: (source) => book.seenOf(source) ?? 0,
      trackOf: (id, cursor) => this.#served.get(id)?.tracks.get(cursor),
      scans: () => this.#scans.values(),
      onRoom: () => {
        for (const { outlet } of this.#served.values()) outlet.pump()
      },
    })
    this.#scanPorts = {
      sourceTopics,
      environment,
      moved: (track) => this.#notes.changed(track),
      missed: (track, count) => this.#notes.missed(track, count),
    }
    book.onChange = (id) => this.#heard(id)
    book.canDecrypt = (webhook) => this.#cipher.decrypt(webhook) !== null
    book.statusOf = (id) => this.#served.get(id)?.outlet.status ?? null
    for (const [id] of book.entries()) this.#changed.add(id)
    this.#look()
    this.#hasBegun = true
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
    this.#notes.close()
    this.#loader.close()
    for (const scans of this.#scans.values()) scans.close()
    for (const { outlet } of this.#served.values()) outlet.close()
    // Whoever leads next sends them again, and what is behind them: these must not come later.
    for (const request of this.#pending) request.abandon()
  }

  /** A client has changed a webhook. It is looked at behind the decision that does so. */
  #heard(id: string): void {
    if (this.#changed.size === 0) this.#around.environment.afterTurn(() => this.#lookAtChanged())
    this.#changed.add(id)
  }

  /** Looks for topics that were made, have grown or are gone. */
  #look(): void {
    for (const name of this.#topics.keys()) this.#find(name)
    if (this.#unknownTopics.size > 0 && !this.#isConfirming) void this.#confirmDeletions()
    if (this.#accessVersion !== this.#around.access.version) void this.#checkPermissions()
    this.#checkKeys()
    this.#lookAtChanged()
    if (this.#mayHaveLeft) this.#forgetUnread()
    this.#notes.look()
    this.#timer = this.#around.environment.setTimer(LOOK_MS, () => this.#look())
  }

  /** Pauses and resumes webhooks after permissions have changed. Outlets stop sending at once, without waiting for this. */
  async #checkPermissions(): Promise<void> {
    this.#accessVersion = this.#around.access.version
    const turn = new Turn(this.#around.environment)
    for (const [id, { held, outlet }] of this.#served) {
      if (this.#isClosed) return
      if (this.#isDenied(held.webhook) === this.#book.denied.has(id)) outlet.pump()
      else this.#heard(id)
      if (turn.isOver) await turn.next()
    }
  }

  readonly #isDenied = (webhook: Webhook): boolean =>
    denialOfWebhook(webhook, this.#around.access.denialOf) !== null

  /** Retries the webhooks that could not be decrypted when a key arrives, and logs when there are more of them. */
  #checkKeys(): void {
    const { keyring, logger } = this.#around
    const { undecryptable } = this.#book
    const keyIds = keyring.keyIds.join()
    if (keyIds !== this.#keyIds) for (const id of undecryptable) this.#changed.add(id)
    else if (undecryptable.size > this.#undecryptableCount)
      logger.error(
        'webhooks were paused because their secrets cannot be decrypted; restore the secrets key, or set their secrets again',
        { count: undecryptable.size, example: undecryptable.values().next().value, keyIds },
      )
    if (keyIds === this.#keyIds) this.#undecryptableCount = undecryptable.size
    this.#keyIds = keyIds
  }

  /** Returns the webhook as its outlet sees it: decrypted, and paused while a permission or the secrets key is missing. */
  #effective(stored: Webhook): Webhook {
    const { denied, undecryptable } = this.#book
    const isDenied = this.#isDenied(stored)
    if (isDenied) denied.add(stored.id)
    else denied.delete(stored.id)
    const decrypted = this.#cipher.decrypt(stored)
    if (decrypted === null) undecryptable.add(stored.id)
    else undecryptable.delete(stored.id)
    const webhook = decrypted ?? stored
    const isPaused = isDenied || decrypted === null
    return isPaused ? { ...webhook, halt: webhook.halt ?? { reason: 'paused', atMs: 0 } } : webhook
  }

  /** Drops the cursors of unknown topics once current metadata shows that the topics were deleted. */
  async #confirmDeletions(): Promise<void> {
    const { lookups } = this.#around
    const topicIds = [...this.#unknownTopics]
    this.#isConfirming = true
    const isCurrent = await lookups.passBarrier()
    this.#isConfirming = false
    if (!isCurrent) return
    this.#unknownTopics = new Set()
    this.#deletedTopics = new Set(topicIds.filter((topicId) => lookups.configOf(topicId) === null))
    for (const [id] of this.#book.entries()) this.#changed.add(id)
    this.#lookAtChanged()
    this.#deletedTopics.clear()
  }

  /** Returns whether a cursor that has no track can be dropped: its topic was deleted or removed from the webhook. */
  #isObsolete({ definition }: Webhook, { topicId }: PartitionId): boolean {
    // The cursor may be for a partition that was added after this broker last updated its metadata.
    if (topicsOf(definition).some((name) => this.#topics.get(name)?.topicId === topicId)) return false
    if (this.#deletedTopics.has(topicId) || this.#around.lookups.configOf(topicId) !== null) return true
    this.#unknownTopics.add(topicId)
    return false
  }

  /** Finds a topic. Where it has changed, all that read it hear of that before anything of it is read: they begin together. */
  #find(name: string): SourceTopic | null {
    const known = this.#topics.get(name)
    const found = this.#around.sourceTopics.find(name)
    if (known === undefined) {
      this.#topics.set(name, found)
      return found
    }
    if (found?.topicId === known?.topicId && found?.partitionCount === known?.partitionCount) return found
    this.#topics.set(name, found)
    if (known !== null && found?.topicId !== known.topicId) this.#forget(known.topicId)
    for (const [id, { webhook }] of this.#book.entries())
      if (topicsOf(webhook.definition).includes(name)) this.#changed.add(id)
    return found
  }

  /** Forgets the topics that no webhook has any more. */
  #forgetUnread(): void {
    this.#mayHaveLeft = false
    const named = new Set<string>()
    for (const [, { webhook }] of this.#book.entries())
      for (const name of topicsOf(webhook.definition)) named.add(name)
    for (const [name, known] of this.#topics) {
      if (named.has(name)) continue
      this.#topics.delete(name)
      if (known !== null) this.#forget(known.topicId)
    }
  }

  #forget(topicId: Uuid): void {
    this.#loader.forget(topicId)
    for (const [key, scans] of this.#scans) {
      if (scans.main.source.topicId !== topicId) continue
      scans.close()
      this.#scans.delete(key)
      this.#notes.forget(scans.main.source)
    }
  }

  #lookAtChanged(): void {
    if (this.#isClosed) return
    this.#mayHaveLeft ||= this.#changed.size > 0
    // There may come more meanwhile.
    for (const id of this.#changed) {
      this.#changed.delete(id)
      const held = this.#book.get(id)
      if (held === undefined) this.#end(id)
      else this.#serve(id, held)
    }
  }

  #end(id: string): void {
    const served = this.#served.get(id)
    if (served === undefined) return
    for (const track of served.tracks.values()) {
      track.scan?.leave(track)
      track.isGone = true
    }
    this.#book.denied.delete(id)
    this.#book.undecryptable.delete(id)
    served.outlet.close()
    this.#served.delete(id)
    this.#notes.end(id)
  }

  #serve(id: string, held: HeldWebhook): void {
    const { definition } = this.#cipher.decrypt(held.webhook) ?? held.webhook
    // It may have thousands of conditions, and is looked at again whenever one of its topics grows.
    const reason =
      this.#served.get(id)?.outlet.webhook.definition === definition ? null : laterWords(definition)
    if (reason !== null) {
      this.#end(id)
      const fields = { webhook: id, reason }
      this.#around.logger.error(
        'webhook delivery stopped: the definition uses a setting from a newer Millrace version; upgrade this broker',
        fields,
      )
      return
    }
    if (this.#served.get(id)?.held !== held) this.#end(id)
    const served = this.#served.get(id) ?? {
      held,
      outlet: this.#newOutlet(this.#effective(held.webhook)),
      tracks: new Map(),
    }
    this.#served.set(id, served)
    const { outlet, tracks } = served
    const formerChoice = outlet.choice
    const wanted = this.#sourcesOf(held)
    for (const [name, track] of tracks) {
      if (wanted.has(name)) continue
      track.scan?.leave(track)
      outlet.leave(track)
      tracks.delete(name)
    }
    // Only now: the new URL may belong to an owner who cannot read the topics that were removed.
    outlet.update(this.#effective(held.webhook))
    for (const [name, { source }] of held.cursors)
      if (!wanted.has(name) && this.#isObsolete(held.webhook, source)) this.#notes.drop(id, name)
    for (const [name, place] of wanted)
      if (!tracks.has(name)) tracks.set(name, this.#newTrack(held, outlet, name, place))
    for (const track of tracks.values()) this.#direct(track, outlet.choice !== formerChoice)
  }

  /** Has a track go on, or not, as its webhook says. */
  #direct(track: Track, hasOtherChoice: boolean): void {
    const scans = this.#scansOf(track)
    if (track.outlet.webhook.halt !== null) scans.end(track)
    else if (track.scan === null) scans.begin(track)
    // It is found by what it asks for.
    else if (hasOtherChoice) track.scan.join(track)
  }

  #newOutlet(webhook: Webhook): Outlet {
    const { environment, sender } = this.#around
    const outlet: Outlet = new Outlet(webhook, this.#hasBegun, {
      pending: this.#pending,
      environment,
      sender: redactingSender(sender, () => outlet.webhook.definition),
      loader: this.#loader,
      notes: this.#notes,
      records: this.#records,
      canGrow: ({ owner }) => this.#book.memory.state.of(owner?.name).canGrow(OPEN_BYTES),
      turns: this.#turns,
      isDenied: this.#isDenied,
    })
    outlet.onRoom = () => {
      for (const { scan } of this.#served.get(webhook.id)?.tracks.values() ?? []) scan?.wake()
    }
    return outlet
  }

  /** The partitions that a webhook reads, and what it gets again, by the names of the cursors. */
  #sourcesOf({ webhook, cursors }: HeldWebhook): ReadonlyMap<string, Place> {
    const wanted = new Map<string, Place>()
    const names = new Map<Uuid, string>()
    for (const topic of topicsOf(webhook.definition)) {
      const found = this.#find(topic)
      if (found === null) continue
      names.set(found.topicId, topic)
      for (let partition = 0; partition < found.partitionCount; partition++) {
        const source = { topicId: found.topicId, partition }
        wanted.set(partitionKey(source), { source, topic })
      }
    }
    for (const [name, { source, until }] of cursors) {
      const topic = names.get(source.topicId)
      if (until !== null && topic !== undefined) wanted.set(name, { source, topic })
    }
    return wanted
  }

  #newTrack({ cursors }: HeldWebhook, outlet: Outlet, name: string, { source, topic }: Place): Track {
    const known = cursors.get(name)
    // A partition that has come since the webhook was made: it gets all of it.
    const cursor = known ?? { source, next: this.#book.seenOf(source) ?? 0, until: null, isApart: false }
    const position = known === undefined ? cursor.next : this.#book.positionOf(known)
    const track = new Track(outlet, name, topic, cursor, position)
    if (known !== undefined) outlet.restore(track, known.open)
    return track
  }

  #scansOf({ source, topic, position }: Track): SourceScans {
    const key = partitionKey(source)
    const known = this.#scans.get(key)
    if (known !== undefined) return known
    const scans = new SourceScans(this.#scanPorts, source, topic, this.#book.seenOf(source) ?? position)
    this.#scans.set(key, scans)
    return scans
  }
}
