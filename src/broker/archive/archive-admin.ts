import { rethrowAssertion } from '../../base/assert.ts'
import { messageOf } from '../../base/errors.ts'
import { anyValue, integerInRange, tupleOf } from '../../base/peer-schemas.ts'
import { sleep } from '../../base/timing.ts'
import { uuidToString } from '../../base/uuid.ts'
import { StoreError, sanitizeForTerminal } from '../../storage/objects/object-store.ts'
import { lineageOf } from '../metadata/cluster-lineage.ts'
import type { TopicImage } from '../metadata/metadata-image.ts'
import type { ArchiveContext, ArchiveDependencies } from './archive-context.ts'
import { identifyArchive } from './archive-identity.ts'
import {
  type ArchiveDamage,
  checkArchive,
  completedErasuresOf,
  findErasedRecords,
  findUnaccountedObjects,
  type UnaccountedObjects,
} from './check-archive.ts'

const OFFSETS_REQUEST = 'archive-offsets'
/** The length of each list in a report. */
const LISTED_MAX = 1_000
/** A check that its client no longer polls must not download the whole archive. */
const UNPOLLED_MS_MAX = 60_000
/** How often, and at what interval, a leader that is starting a new folder is polled. */
const CONFIRM_ATTEMPTS_MAX = 10
const CONFIRM_INTERVAL_MS = 500

type Offsets = readonly [localStartOffset: number, archivedEndOffset: number]
const isOffsets = tupleOf<Offsets>(integerInRange(0), integerInRange(0))

/** The progress and the findings of one check. */
export class CheckReport {
  readonly id: string
  isDone = false
  /** Why the check ended early. */
  error: string | null = null
  polledAtMs = 0
  objects = 0
  bytes = 0
  /** The objects that were replaced, because they had erased records. */
  replacedCount = 0
  /** The counts include the findings that the lists have no space for. */
  readonly counts = { damaged: 0, unchecked: 0, unaccounted: 0 }
  readonly damaged: (ArchiveDamage & { readonly localStartOffset: number })[] = []
  readonly unchecked: { readonly topic: string; readonly partition: number }[] = []
  readonly unaccounted: UnaccountedObjects[] = []

  constructor(id: string) {
    this.id = id
  }

  add<List extends keyof CheckReport['counts']>(list: List, finding: CheckReport[List][number]): void {
    if (this.counts[list]++ < LISTED_MAX) (this[list] as unknown[]).push(finding)
  }
}

/** Runs `millrace archive check` and `millrace archive adopt` for the whole cluster. */
export class ArchiveAdmin {
  readonly #context: ArchiveContext
  readonly #dependencies: ArchiveDependencies
  #report: CheckReport | null = null

  constructor(context: ArchiveContext, dependencies: ArchiveDependencies) {
    this.#context = context
    this.#dependencies = dependencies
    dependencies.calls?.serve(OFFSETS_REQUEST, anyValue, (topic, index, confirmsFolders) =>
      this.#localOffsets(topic, index, confirmsFolders === true),
    )
  }

  /** With `confirmsFolders`, the metadata afterwards shows where each discarded history of the partition starts. */
  async #localOffsets(topic: string, index: number, confirmsFolders: boolean): Promise<Offsets | null> {
    const archive = this.#dependencies.registry.get(topic, index)?.archive
    for (let count = 1; confirmsFolders && archive?.status && !(await archive.confirmFolders()); count++) {
      if (count === CONFIRM_ATTEMPTS_MAX) return null
      await sleep(this.#context.environment, CONFIRM_INTERVAL_MS)
    }
    const status = archive?.status
    return status ? [status.localStartOffset, status.endOffset ?? 0] : null
  }

  /** Starts a check in the background, and cancels this broker's previous one. With `erases`, it replaces objects that have erased records. */
  startCheck(readsBlocks: boolean, erases = false): CheckReport {
    const report = new CheckReport(this.#context.environment.randomBytes(8).toString('hex'))
    this.#report = report
    this.poll(report.id)
    void this.#check(report, readsBlocks, erases)
      .catch((error: unknown) => {
        rethrowAssertion(error)
        report.error = sanitizeForTerminal(messageOf(error))
      })
      .then(() => {
        report.isDone = true
      })
    return report
  }

  /** Returns the report of this broker's latest check if it has that ID, and keeps the check running. */
  poll(id: string): CheckReport | null {
    if (this.#report?.id !== id) return null
    this.#report.polledAtMs = this.#context.environment.monotonicMs()
    return this.#report
  }

  async #check(report: CheckReport, readsBlocks: boolean, erases: boolean): Promise<void> {
    const { store, environment } = this.#context
    const proceed = (): void => {
      if (this.#report !== report || environment.monotonicMs() - report.polledAtMs > UNPOLLED_MS_MAX)
        throw new Error(`the check was cancelled: it was not polled for ${UNPOLLED_MS_MAX / 1000} s`)
    }
    const image = await this.#open()
    const erasures = completedErasuresOf(image)
    const erasedIds = new Set(erasures.flatMap(({ topics }) => topics.map(({ id }) => id)))
    let localStartOffset = 0
    const endOffsetOf = async ({ name, id }: TopicImage, partition: number): Promise<number | null> => {
      proceed()
      const isErased = erasedIds.has(uuidToString(id))
      const request = this.#dependencies.calls?.request(OFFSETS_REQUEST, name, partition, isErased, id)
      const offsets = await (request ?? this.#localOffsets(name, partition, isErased))
      // The leader may have started a folder that this broker's metadata does not show yet.
      await this.#currentImage()
      if (isOffsets(offsets)) {
        localStartOffset = offsets[0]
        return Math.max(...offsets)
      }
      if (image.topicsById.has(id)) report.add('unchecked', { topic: name, partition })
      return null
    }
    const onObject = (byteLength: number): void => {
      proceed()
      report.objects++
      report.bytes += byteLength
    }
    for await (const damage of checkArchive(store, image, { endOffsetOf, readsBlocks, onObject }))
      report.add('damaged', { ...damage, localStartOffset })
    for await (const damage of findErasedRecords(this.#context, erasures, erases, proceed))
      if (erases && damage.kind === 'erased') report.replacedCount++
      else if (!report.damaged.some((known) => isSameCorruption(known, damage)))
        report.add('damaged', { ...damage, localStartOffset: damage.endOffset })
    for await (const group of findUnaccountedObjects(store, image.clusterId, () => this.#currentImage())) {
      proceed()
      report.add('unaccounted', { ...group, prefix: sanitizeForTerminal(group.prefix) })
    }
  }

  async #currentImage() {
    const { metadata } = this.#context
    if (await metadata.barrier.pass()) return metadata.image
    throw new StoreError('unavailable', 'the controller is unavailable')
  }

  async #open() {
    const image = await this.#currentImage()
    await identifyArchive(this.#context)
    return image
  }

  /**
   * Resolves to the ancestors of this cluster that still own objects. Unless it is a dry run, this cluster then owns
   * those objects. All adopters start with the oldest ancestor, so that only one of them succeeds.
   * @throws StoreError `exists` if another cluster has adopted any of the objects
   */
  async adopt(isDryRun: boolean): Promise<string[]> {
    const { store } = this.#context
    const image = await this.#open()
    const lineage = lineageOf(image)
    const adoptedBy = (other: string) =>
      new StoreError('exists', `the cluster ${other} has already adopted the archive ${store.url}`)
    const owners = new Set<string>()
    for (const clusterId of lineage) {
      const owner = await store.ownerOf(clusterId)
      if (!lineage.includes(owner)) throw adoptedBy(owner)
      if (owner !== image.clusterId) owners.add(owner)
    }
    for (const owner of isDryRun ? [] : owners) {
      const winner = await store.transferOwnership(owner, image.clusterId)
      if (winner !== image.clusterId) throw adoptedBy(winner)
    }
    return [...owners]
  }
}

/** The message of a corrupt range starts with the URL of its object. */
function isSameCorruption(a: ArchiveDamage, b: ArchiveDamage): boolean {
  const urlOf = ({ message }: ArchiveDamage) => message.split(' is corrupt', 1)[0]
  return a.kind === 'corrupt' && b.kind === 'corrupt' && urlOf(a) === urlOf(b)
}
