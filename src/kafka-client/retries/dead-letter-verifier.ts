import { getOrCreate } from '../../base/collections.ts'
import { brokerTrailerOf } from '../../model/formats/dead-letter-headers.ts'
import { hasAuthorizer } from '../admin/acl-admin.ts'
import { describeGroup } from '../admin/group-admin.ts'
import { ignoreClientError } from '../client-error.ts'
import type { Cluster } from '../cluster.ts'
import type { ConsumedRecord, OutgoingRecord } from '../record.ts'
import type { Scanner } from '../search/record-scan.ts'
import { parseDeadLetterInfo, toRedrivenRetry } from './dead-letter.ts'
import { readOriginalRecord } from './original-record.ts'

/**
 * Decides which dead letters a redrive may send. A redrive writes with its caller's permissions, which must not
 * pass to everyone who can write to the dead-letter topic (ADR 71).
 */
export class DeadLetterVerifier {
  readonly #cluster: Cluster
  readonly #scan: Scanner
  readonly #topicsByGroup = new Map<string, Promise<ReadonlySet<string>>>()
  #hasAuthorizer: Promise<boolean> | null = null

  constructor(cluster: Cluster, scan: Scanner) {
    this.#cluster = cluster
    this.#scan = scan
  }

  /** Resolves to whether a broker dead-lettered the record, or every client may write to every topic anyway. */
  async isTrusted(letter: ConsumedRecord): Promise<boolean> {
    if (brokerTrailerOf(letter) !== null) return true
    this.#hasAuthorizer ??= hasAuthorizer(this.#cluster)
    return !(await this.#hasAuthorizer)
  }

  /**
   * Builds the retry for an untrusted dead letter from the record that it refers to. Resolves to null unless
   * `destination` is the retry topic of a group that consumes that record. A forged dead letter can thus only
   * repeat a record for a group that processes it at least once.
   */
  async rebuildRetry(letter: ConsumedRecord, destination: string): Promise<OutgoingRecord | null> {
    const { group = null, topic = null, redrives = 0 } = parseDeadLetterInfo(letter) ?? {}
    if (group === null || topic === null || destination !== `${group}.retry`) return null
    const consumed = await getOrCreate(this.#topicsByGroup, group, () => this.#consumedTopics(group))
    if (!consumed.has(topic)) return null
    const original = await readOriginalRecord(this.#cluster, this.#scan, letter)
    return typeof original === 'string' ? null : toRedrivenRetry(original, redrives)
  }

  async #consumedTopics(groupId: string): Promise<ReadonlySet<string>> {
    const group = await describeGroup(this.#cluster, groupId).catch(ignoreClientError)
    return new Set(group?.progress.map(({ topic }) => topic))
  }
}
