import type { Uuid } from '../../../src/base/uuid.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { partitionOfKey } from '../../../src/state-machine/partition-of-key.ts'
import type { EffectRecord, PartitionId } from '../../../src/state-machine/service/service-machine.ts'
import type { Random } from '../../fuzz/random.ts'
import { FILLER } from './oracle.ts'
import { TargetPartition } from './target-partition.ts'

/** The output topic of the state machines. It can gain partitions, and be deleted and re-created. */
export class TargetTopics {
  readonly #generations: TargetPartition[][] = []
  readonly #options: ConstructorParameters<typeof TargetPartition>[1]
  readonly #random: Random

  constructor(options: ConstructorParameters<typeof TargetPartition>[1]) {
    this.#options = options
    this.#random = options.random
    this.#create()
  }

  get newest(): readonly TargetPartition[] {
    return this.#generations.at(-1)!
  }

  /** The partitions of all generations of the topic. */
  get all(): readonly TargetPartition[] {
    return this.#generations.flat()
  }

  /** Picks the partition for a record. With `isStale`, uses the previous generation of the topic. */
  routeOf({ key }: EffectRecord, isStale: boolean): PartitionId {
    const partitions = isStale ? this.#generations.at(-2)! : this.newest
    return partitions[partitionOfKey(String(key), partitions.length)]!.id
  }

  find({ topicId, partition }: PartitionId): TargetPartition {
    return this.all.find(({ id }) => id.topicId === topicId && id.partition === partition)!
  }

  isDeleted(topicId: string): boolean {
    return topicId !== this.newest[0]!.id.topicId
  }

  get hasOlder(): boolean {
    return this.#generations.length > 1
  }

  grow(): void {
    const { topicId } = this.newest[0]!.id
    if (this.newest.length < 3) this.#add(topicId)
  }

  /** Deletes and re-creates the topic. Returns the ID of the deleted topic. */
  recreate(): Uuid {
    const old = this.newest
    for (const partition of old) partition.isDeleted = true
    this.#create()
    return old[0]!.id.topicId
  }

  /**
   * Writes a filler record to each partition, so that the producer's last sequence number is `lastSequence`.
   */
  fill(producerId: number, lastSequence: number): void {
    const records = [{ key: null, value: Buffer.from(FILLER) }]
    for (const partition of this.newest) {
      partition.append(encodeBatch({ records, producerId, producerEpoch: 0, baseSequence: lastSequence }))
      partition.commit()
    }
  }

  #create(): void {
    this.#generations.push([])
    const topicId = `target topic ${String(this.#generations.length).padStart(3)}` as Uuid
    this.#add(topicId)
    this.#add(topicId)
    if (this.#random.chance(0.3)) this.#add(topicId)
  }

  #add(topicId: Uuid): void {
    const partitions = this.#generations.at(-1)!
    partitions.push(new TargetPartition({ topicId, partition: partitions.length }, this.#options))
  }
}
