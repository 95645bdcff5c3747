import type { Uuid } from '../../../src/base/uuid.ts'
import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { API_TABLE, type ApiName, type OutgoingRequestOf } from '../../../src/protocol/api.ts'
import { errorName } from '../../../src/protocol/error-codes.ts'
import { defaultAddPartitionsToTxnRequest } from '../../../src/protocol/generated/index.ts'
import { createTopics } from '../../support/clients/kafka-request-helpers.ts'
import type { WireClient } from '../../support/clients/wire-client.ts'
import { connectAs } from './connect-as.ts'
import { createGroups } from './group-protocol-requests.ts'
import { MUTATING_APIS, SURVEY_REQUESTS } from './kafka-api-acl-matrix-requests.ts'
import {
  ACL_SETS,
  type AllowAcl,
  EXISTING_TOPICS,
  GROUPS,
  MISSING_TOPICS,
  TOPICS,
  TopicIds,
  TRANSACTIONAL_IDS,
} from './resources.ts'
import { summarizeResponse } from './response-summary.ts'

const PRINCIPAL = 'User:bob'
/** The timeout of the test's transactions: Kafka's default maximum, so that none expires during the test. */
const TRANSACTION_MS = 900_000

/**
 * Sends requests of every API as bob, under one set of ACLs after another, and summarizes the responses. The
 * set with per-resource ACLs uses every API version; the others use the latest.
 */
export class AuthorizationSurvey {
  readonly #port: number
  readonly #admin: WireClient
  readonly #ids = new TopicIds()
  #bob: WireClient
  #isChanged = false

  private constructor(port: number, admin: WireClient, bob: WireClient) {
    this.#port = port
    this.#admin = admin
    this.#bob = bob
  }

  static async start(port: number): Promise<AuthorizationSurvey> {
    const survey = new AuthorizationSurvey(port, await connectAs(port, 'admin'), await connectAs(port, 'bob'))
    await survey.#findCoordinators()
    await survey.#restore()
    await survey.#beginTransactions()
    return survey
  }

  close(): void {
    this.#admin.close()
    this.#bob.close()
  }

  /**
   * Yields one line per request: ACL set, API, range of versions with the same result, label and response
   * summary. For cluster ACLs, omits lines that equal those of a user without ACLs.
   */
  async *lines(): AsyncGenerator<string> {
    const apis = Object.keys(SURVEY_REQUESTS) as ApiName[]
    const baseline = new Set<string>()
    for (const [setName, acls] of ACL_SETS) {
      await this.#replaceAcls(acls)
      for (const name of apis)
        for (const line of await this.#probeApi(name, setName === 'resources')) {
          if (setName.startsWith('cluster:') && baseline.has(line)) continue
          if (setName === 'nothing') baseline.add(line)
          yield `${setName} ${line}`
        }
    }
  }

  /** Returns the lines for one API, in all versions or only the latest. */
  async #probeApi(name: ApiName, usesAllVersions: boolean): Promise<string[]> {
    const { versionMin, versionMax } = API_TABLE[name]
    const results: { readonly label: string; readonly text: string; readonly from: number; to: number }[] = []
    const needsGroups = usesAllVersions && /GroupDescribe|ShareGroupOffsets/.test(name)
    const deleteGroups = needsGroups ? await createGroups(this.#admin) : null
    for (let version = usesAllVersions ? versionMin : versionMax; version <= versionMax; version++) {
      for (const label of Object.keys(this.#requests(name, version))) {
        if (this.#isChanged) await this.#restore()
        this.#isChanged = MUTATING_APIS.has(name)
        const text = await this.#send(name, version, this.#requests(name, version)[label]!)
        const previous = results.findLast((other) => other.label === label)
        if (previous?.text === text && previous.to === version - 1) previous.to = version
        else results.push({ label, text, from: version, to: version })
      }
    }
    await deleteGroups?.()
    return results.map(
      ({ label, text, from, to }) => `${name} ${from === to ? from : `${from}-${to}`} ${label}: ${text}`,
    )
  }

  #requests<A extends ApiName>(name: A, version: number): Readonly<Record<string, OutgoingRequestOf<A>>> {
    return SURVEY_REQUESTS[name]!(version, this.#ids)
  }

  async #send<A extends ApiName>(name: A, version: number, request: OutgoingRequestOf<A>): Promise<string> {
    try {
      return summarizeResponse(await this.#bob.call(name, version, request), (id) => this.#ids.nameOf(id))
    } catch (error) {
      if (!this.#bob.socket.destroyed) throw error
      this.#bob = await connectAs(this.#port, 'bob')
      return 'closed'
    }
  }

  /** Replaces bob's ACLs, and waits until the broker lists the new ones. */
  async #replaceAcls(acls: readonly AllowAcl[]): Promise<void> {
    const filter = {
      resourceTypeFilter: 1,
      resourceNameFilter: null,
      patternTypeFilter: 1,
      principalFilter: PRINCIPAL,
      hostFilter: null,
      operation: 1,
      permissionType: 1,
    }
    await this.#admin.call('DeleteAcls', 3, { filters: [filter] })
    const { results } = await this.#admin.call('CreateAcls', 3, {
      creations: acls.map((rule) => ({ ...rule, principal: PRINCIPAL, host: '*', permissionType: 3 })),
    })
    for (const { errorCode } of results) if (errorCode !== 0) throw new Error(errorName(errorCode))
    await until(async () => {
      const { resources } = await this.#admin.call('DescribeAcls', 3, filter)
      return resources.flatMap(({ acls }) => acls).length === acls.length
    })
  }

  /** Restores the initial state: the expected topics, and a committed offset in each for every group. */
  async #restore(): Promise<void> {
    await until(async () => {
      const found = await this.#topics()
      const missing = EXISTING_TOPICS.filter((name) => !found.has(name))
      const surplus = MISSING_TOPICS.filter((name) => found.has(name))
      if (missing.length > 0) await createTopics(this.#admin, missing)
      if (surplus.length > 0)
        await this.#admin.call('DeleteTopics', 5, { timeoutMs: 10_000, topics: [], topicNames: surplus })
      return missing.length + surplus.length === 0
    })
    const topics = EXISTING_TOPICS.map((name) => ({
      name,
      topicId: ZERO_UUID,
      partitions: [
        { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: '' },
      ],
    }))
    for (const groupId of GROUPS)
      await until(async () => {
        const response = await this.#admin.call('OffsetCommit', 7, {
          groupId,
          generationIdOrMemberEpoch: -1,
          memberId: '',
          groupInstanceId: null,
          retentionTimeMs: -1,
          topics,
        })
        return response.topics.every(({ partitions }) => partitions[0]!.errorCode === 0)
      })
  }

  async #topics(): Promise<Map<string, Uuid>> {
    const { topics } = await this.#admin.call('Metadata', 10, {
      topics: TOPICS.map((name) => ({ name, topicId: ZERO_UUID })),
      allowAutoTopicCreation: false,
      includeClusterAuthorizedOperations: false,
      includeTopicAuthorizedOperations: false,
    })
    const found = new Map<string, Uuid>()
    for (const { name, topicId, errorCode } of topics) {
      if (errorCode !== 0) continue
      found.set(name!, topicId)
      this.#ids.set(name!, topicId)
    }
    return found
  }

  /** Triggers creation of the coordinator topics, which Kafka creates on the first FindCoordinator. */
  async #findCoordinators(): Promise<void> {
    for (const keyType of [0, 1])
      await until(async () => {
        const { coordinators } = await this.#admin.call('FindCoordinator', 4, {
          key: '',
          keyType,
          coordinatorKeys: ['any'],
        })
        return coordinators[0]!.errorCode === 0
      })
  }

  /** Opens a transaction on all topics for each transactional id. */
  async #beginTransactions(): Promise<void> {
    for (const transactionalId of TRANSACTIONAL_IDS)
      await until(async () => {
        const producer = await this.#admin.call('InitProducerId', 4, {
          transactionalId,
          transactionTimeoutMs: TRANSACTION_MS,
          producerId: -1,
          producerEpoch: -1,
        })
        if (producer.errorCode !== 0) return false
        const { resultsByTopicV3AndBelow: results } = await this.#admin.call('AddPartitionsToTxn', 3, {
          ...defaultAddPartitionsToTxnRequest(),
          v3AndBelowTransactionalId: transactionalId,
          v3AndBelowProducerId: producer.producerId,
          v3AndBelowProducerEpoch: producer.producerEpoch,
          v3AndBelowTopics: EXISTING_TOPICS.map((name) => ({ name, partitions: [0] })),
        })
        return results.every(({ resultsByPartition }) => resultsByPartition[0]!.partitionErrorCode === 0)
      })
  }
}

async function until(condition: () => Promise<boolean>): Promise<void> {
  for (let tries = 0; tries < 1500; tries++) {
    if (await condition()) return
    await new Promise((resolve) => setTimeout(resolve, 20))
  }
  throw new Error('timed out waiting for the broker to reach the expected state')
}
