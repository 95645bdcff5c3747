import { getOrCreate } from '../../base/collections.ts'
import type { Redelivery } from '../../model/broker/redrive.ts'
import { brokerTrailerOf } from '../../model/formats/dead-letter-headers.ts'
import { fetchGroupOffsets, listGroups } from '../admin/group-admin.ts'
import { isKafkaError, throwOnError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumedRecord } from '../record.ts'
import { deadLetterSource, parseDeadLetterInfo, parseShareOrigin } from './dead-letter.ts'

/** A webhook or share group to which the broker can deliver a record again, without a write to `topic`. */
export interface FailedReader {
  readonly kind: 'webhook' | 'share group'
  readonly name: string
  readonly topic: string
  /** The source partition, for a share group. */
  readonly partition: number
}

/** The maximum number of readers that an explanation names. */
const NAMED_READERS_MAX = 5

/** Keeps a dead letter that returns to its source topic from reaching the readers that have not failed. */
export class SourceReaders {
  readonly #cluster: Cluster
  readonly #hasPrivateApis: boolean
  readonly #readersByTopic = new Map<string, Promise<{ groups: string[]; services: string[] }>>()

  /** @param hasPrivateApis False for Kafka, and for a Millrace release without RedriveDeadLetters */
  constructor(cluster: Cluster, hasPrivateApis: boolean) {
    this.#cluster = cluster
    this.#hasPrivateApis = hasPrivateApis
  }

  /**
   * Returns the reader for `redeliver`, or null if the dead letter can only be appended to a topic. A webhook
   * reads the dead letter itself, but a share consumer can read only the topics that it subscribes to.
   */
  failedReaderOf(letter: ConsumedRecord, topic: string, hasOriginal: boolean): FailedReader | null {
    const source = this.#hasPrivateApis ? deadLetterSource(letter) : null
    if (source?.kind === 'webhook' && brokerTrailerOf(letter) !== null)
      return { kind: 'webhook', name: source.name, topic, partition: 0 }
    const origin = parseShareOrigin(letter.headers)
    if (source === null || origin === null || origin.topicId === null || !hasOriginal) return null
    return { kind: 'share group', name: source.name, topic, partition: origin.partition }
  }

  /**
   * Has the broker deliver dead letters of one partition again. Resolves to the offsets of those that stay pending,
   * and the reason. The broker ignores a dead letter that it has just redelivered, so a retry is safe.
   */
  redeliver({ kind, name, topic, partition }: FailedReader, letters: readonly ConsumedRecord[]) {
    const cluster = this.#cluster
    const isShareGroup = kind === 'share group'
    const redelivery = {
      name,
      topic,
      deadLetterTopic: letters[0]!.topic,
      deadLetterPartition: letters[0]!.partition,
      letters: letters.map((letter) => ({
        offset: letter.offset,
        sourceOffset: parseDeadLetterInfo(letter)?.offset ?? -1,
      })),
    } satisfies Redelivery
    const request = { ...redelivery, isShareGroup, partition }
    return cluster.withRetries({ topics: [topic] }, async () => {
      const response = await (isShareGroup
        ? cluster.sendToNode(await cluster.leader(topic, partition), 'RedriveDeadLetters', request)
        : cluster.sendToAny('RedriveDeadLetters', request))
      throwOnError(
        response.errorCode,
        `redrive records of topic ${topic} to ${kind} ${name}`,
        response.errorMessage,
      )
      return response
    })
  }

  /**
   * Resolves to the reason why a dead letter must not be appended to its source topic, or to null if only the
   * reader that failed is known to read it. A group is known if it has offsets and the caller may describe it.
   */
  async objectionTo(letter: ConsumedRecord, topic: string): Promise<string | null> {
    const { groups, services } = await getOrCreate(this.#readersByTopic, topic, () => this.#readersOf(topic))
    const source = deadLetterSource(letter)
    const ownGroups = source?.kind === 'consumer' ? [source.name, `connect-${source.name}`] : []
    // Older Spring versions do not name the group, so it is the only one if there is just one.
    const isOwn = (group: string) => (source === null ? groups.length === 1 : ownGroups.includes(group))
    const others = [
      ...services.filter((name) => name !== source?.kind).map((name) => `the ${name} service`),
      ...groups.filter((group) => !isOwn(group)).map((group) => `group ${group}`),
    ]
    if (others.length === 0) return null
    const named =
      others.slice(0, NAMED_READERS_MAX).join(', ') + (others.length > NAMED_READERS_MAX ? ' and more' : '')
    return `other readers of topic ${topic} would process the copy too (${named}): choose another destination with --to, or name ${topic} to accept that`
  }

  async #readersOf(topic: string) {
    const cluster = this.#cluster
    const groups: string[] = []
    for (const group of await listGroups(cluster)) {
      const offsets = await fetchGroupOffsets(cluster, group).catch((error: unknown) => {
        if (isKafkaError(error, 'GROUP_AUTHORIZATION_FAILED', 'GROUP_ID_NOT_FOUND')) return []
        throw error
      })
      if (offsets.some((offset) => offset.topic === topic)) groups.push(group.groupId)
    }
    if (!this.#hasPrivateApis) return { groups, services: [] }
    const { services } = await cluster.withRetries({}, async () => {
      const response = await cluster.sendToAny('ListTopicServices', { topic })
      throwOnError(response.errorCode, `list the services that read topic ${topic}`, response.errorMessage)
      return response
    })
    return { groups, services }
  }
}
