import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { API_TABLE, type ApiName, decodeResponse, encodeRequest } from '../../../src/protocol/api.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { type ScramMechanism, saltPassword } from '../../../src/protocol/scram/keys.ts'
import { UnwritableError } from '../../../src/protocol/writer.ts'
import { settled } from '../../support/runtime/wait.ts'
import type { Random } from '../random.ts'
import { invariant } from '../target.ts'
import { canariesIn, isBackgroundChange, leakedCanary, mayChange } from './access-checks.ts'
import {
  type AclModel,
  type Actor,
  ALLOW,
  CLUSTER,
  DENY,
  LITERAL,
  OPERATION,
  PREFIXED,
  RESOURCE_TYPE,
} from './acl-model.ts'
import { type BrokerSimulation, type RawClient, SESSION_MS_MAX } from './broker-simulation.ts'
import { type BrokerSnapshot, changesBetween, stateOf } from './broker-state-snapshot.ts'
import { attackInternalTopics } from './internal-topics.ts'
import { logIn, passwordOf, tryInvalidLogin } from './logins.ts'
import {
  CANARY,
  GROUPS,
  HOSTS,
  LearnedValues,
  plausibleRequest,
  TOPICS,
  TRANSACTIONS,
  USERS,
} from './requests.ts'

const ANONYMOUS = 'ANONYMOUS'
const AUDIT = '__audit'
/** Long enough for the broker to flush its audit events. */
const AUDIT_MS = 5_000
const RESPONSE_BYTES_MAX = 50_000_000
const WRITE_TURNS = 6
const SESSIONS_MAX = 5
/** APIs that change group membership without an immediate disk write. */
const MEMBER_APIS: ReadonlySet<ApiName> = new Set(['JoinGroup', 'SyncGroup', 'LeaveGroup'])
const STEPS_SHOWN = 12
const BROKER_MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512']
const TOPIC_BEFORE_ID_SINCE = 13

/** One client connection and its authentication state. */
interface Session {
  readonly client: RawClient
  /** The authenticated user, or null if there is none. */
  user: string | null
  endsMs: number
  /** Requests that await a response, oldest first. */
  readonly pending: PendingRequest[]
}

interface PendingRequest {
  readonly api: ApiName
  readonly version: number
  readonly correlationId: number
  readonly frame: Buffer
  /** The permissions at the time of sending. */
  readonly permissions: AclModel
  readonly user: string | null
  readonly expectsResponse: boolean
}

/**
 * One fuzz run, in which unauthenticated clients and users with few permissions send random Kafka requests to
 * a broker.
 */
export class KafkaRun {
  requestCount = 0
  readonly #random: Random
  readonly #simulation: BrokerSimulation
  readonly #learned = new LearnedValues()
  readonly #sessions: Session[] = []
  readonly #steps: string[] = []
  readonly #fetched = new Map<string | null, Set<string>>()
  readonly #apis: readonly ApiName[]
  #state!: BrokerSnapshot
  #lineCount = 0
  #seenMs = 0
  #correlationId = 0

  constructor(random: Random, simulation: BrokerSimulation) {
    this.#random = random
    this.#simulation = simulation
    this.#apis = simulation.apis
  }

  /** Throws if a client reads or changes anything without authorization, or if request memory leaks. */
  async run(requestsMax: number): Promise<void> {
    try {
      await this.#prepare()
      while (this.requestCount < requestsMax) await this.#step()
      for (const session of this.#sessions) session.client.disconnect()
      await this.#checkAuditLog()
      await attackInternalTopics(this.#simulation, this.#state.permissions)
      await this.#abandonRequests()
    } catch (error) {
      if (error instanceof Error) error.message += `\n${this.#steps.join('\n')}`
      throw error
    }
  }

  /** Disconnects during a request of each API, and checks that the broker releases all request memory. */
  async #abandonRequests(): Promise<void> {
    const random = this.#random
    const simulation = this.#simulation
    const handshake = encodeRequest(API_TABLE.SaslHandshake, 1, 0, ANONYMOUS, { mechanism: 'PLAIN' })
    for (const api of this.#apis) {
      const client = simulation.connect('CLOSED', random.pick(HOSTS))
      if (random.chance(0.8)) await logIn(random, simulation, client, random.pick(USERS))
      if (random.chance(0.1)) client.send(Buffer.concat(handshake.pieces as Buffer[]))
      client.send(this.#createRequest(api, null).frame)
      await settled(random.below(3))
      client.disconnect()
      const isReleased = await simulation.until(() => simulation.requestMemoryBytes === 0)
      invariant(
        isReleased,
        `${simulation.requestMemoryBytes} bytes stayed reserved after a disconnect in ${api}`,
      )
    }
  }

  /** Checks that the audit log contains no passwords or record values. */
  async #checkAuditLog(): Promise<void> {
    await this.#simulation.advance(AUDIT_MS)
    const { topicId } = (await this.#simulation.call('Metadata', { topics: null })).topics.find(
      ({ name }) => name === AUDIT,
    )!
    const partition = {
      partition: 0,
      partitionMaxBytes: RESPONSE_BYTES_MAX,
      currentLeaderEpoch: -1,
      fetchOffset: 0,
      lastFetchedEpoch: -1,
      logStartOffset: -1,
      replicaDirectoryId: ZERO_UUID,
      highWatermark: 0,
    }
    const { responses } = await this.#simulation.call('Fetch', {
      maxBytes: RESPONSE_BYTES_MAX,
      sessionEpoch: -1,
      topics: [{ topic: '', topicId, partitions: [partition] }],
    })
    const records = responses[0]!.partitions[0]!.records!
    invariant(records.length > 0, 'the audit log is empty')
    for (const canary of canariesIn(records))
      invariant(!'pv'.includes(canary.at(-2)!), `the audit log contains a secret: ${canary}`)
  }

  #logStep(step: string): void {
    this.#steps.push(step)
    if (this.#steps.length > STEPS_SHOWN) this.#steps.shift()
  }

  async #prepare(): Promise<void> {
    await this.#createUsers()
    await this.#createTopics()
    // The first FindCoordinator request of each type creates that coordinator's topic.
    for (const [keyType, coordinatorKeys] of [GROUPS, TRANSACTIONS].entries())
      await this.#simulation.call('FindCoordinator', { keyType, coordinatorKeys: [...coordinatorKeys] })
    for (const transactionalId of TRANSACTIONS) {
      const { errorCode } = await this.#simulation.call('InitProducerId', {
        transactionalId,
        transactionTimeoutMs: 60_000,
        producerId: -1,
        producerEpoch: -1,
      })
      invariant(errorCode === 0, 'InitProducerId failed during setup')
    }
    for (const groupId of GROUPS) {
      const { topics } = await this.#simulation.call(
        'OffsetCommit',
        {
          groupId,
          generationIdOrMemberEpoch: -1,
          topics: TOPICS.map((name) => ({
            name,
            topicId: '\0'.repeat(16) as never,
            partitions: [
              {
                partitionIndex: 0,
                committedOffset: 1,
                committedLeaderEpoch: -1,
                committedMetadata: `${CANARY}m${groupId.at(-1)}`,
              },
            ],
          })),
        },
        9,
      )
      invariant(
        topics.every(({ partitions }) => partitions[0]!.errorCode === 0),
        'OffsetCommit failed during setup',
      )
    }
    for (let count = 0; count < 24; count++) await this.#changeAcls()
    await this.#refreshState(null)
  }

  async #createUsers(): Promise<void> {
    const upsertions = []
    for (const name of USERS)
      for (const [index, mechanism] of BROKER_MECHANISMS.entries()) {
        const salt = Buffer.from(`salt-of-${name}`)
        const saltedPassword = await saltPassword(mechanism, passwordOf(name), salt, 4_096)
        upsertions.push({ name, mechanism: index + 1, iterations: 4_096, salt, saltedPassword })
      }
    await this.#simulation.call('AlterUserScramCredentials', { deletions: [], upsertions })
  }

  /** Creates the missing topics, each with a canary record that identifies the topic. */
  async #createTopics(): Promise<void> {
    const { topics } = await this.#simulation.call('Metadata', { topics: null })
    const missing = TOPICS.filter((topic) => topics.every(({ name }) => name !== topic))
    await this.#simulation.call('CreateTopics', {
      timeoutMs: 1_000,
      topics: missing.map((name) => ({
        name,
        numPartitions: 2,
        replicationFactor: 1,
        assignments: [],
        configs: [],
      })),
    })
    const value = (name: string): Buffer => Buffer.from(`${CANARY}v${name.at(-1)}-is-secret`)
    await this.#simulation.call(
      'Produce',
      {
        acks: -1,
        timeoutMs: 1_000,
        transactionalId: null,
        topicData: missing.map((name) => ({
          name,
          topicId: '\0'.repeat(16) as never,
          partitionData: [
            {
              index: 0,
              records: encodeBatch({
                records: [{ timestamp: 1_700_000_000_000, key: null, value: value(name) }],
              }),
            },
          ],
        })),
      },
      TOPIC_BEFORE_ID_SINCE - 1,
    )
    const metadata = await this.#simulation.call('Metadata', { topics: null })
    for (const { topicId } of metadata.topics) this.#learned.add('topicId', topicId)
  }

  /** Creates or deletes random ACLs. */
  async #changeAcls(): Promise<void> {
    const random = this.#random
    if (random.chance(0.35)) {
      const principalFilter = `User:${random.pick([...USERS, ANONYMOUS, '*'])}`
      const resourceTypeFilter = random.pick([
        RESOURCE_TYPE.topic,
        RESOURCE_TYPE.group,
        RESOURCE_TYPE.cluster,
        RESOURCE_TYPE.transaction,
      ])
      await this.#simulation.call('DeleteAcls', {
        filters: [
          {
            resourceTypeFilter,
            resourceNameFilter: null,
            patternTypeFilter: 1,
            principalFilter,
            hostFilter: null,
            operation: 1,
            permissionType: 1,
          },
        ],
      })
      return
    }
    const [resourceType, names] = random.pick([
      [RESOURCE_TYPE.topic, TOPICS],
      [RESOURCE_TYPE.topic, TOPICS],
      [RESOURCE_TYPE.topic, TOPICS],
      [RESOURCE_TYPE.group, GROUPS],
      [RESOURCE_TYPE.transaction, TRANSACTIONS],
      [RESOURCE_TYPE.cluster, [CLUSTER]],
    ] as const)
    const isExactName = resourceType === RESOURCE_TYPE.cluster || random.chance(0.85)
    await this.#simulation.call('CreateAcls', {
      creations: [
        {
          resourceType,
          resourceName: isExactName ? random.pick<string>(names) : random.pick([CANARY, '*']),
          resourcePatternType: isExactName || random.chance(0.2) ? LITERAL : PREFIXED,
          principal: `User:${random.pick([...USERS, ...USERS, ANONYMOUS, '*'])}`,
          host: random.chance(0.8) ? '*' : random.pick(HOSTS),
          operation: random.pick(resourceType === RESOURCE_TYPE.cluster ? CLUSTER_OPERATIONS : OPERATIONS),
          permissionType: random.chance(0.7) ? ALLOW : DENY,
        },
      ],
    })
  }

  async #step(): Promise<void> {
    const random = this.#random
    if (random.chance(0.03)) {
      this.#logStep('the ACLs change')
      await this.#changeAcls()
      if (random.chance(0.3)) await this.#createTopics()
      if (random.chance(0.1)) await this.#createUsers()
      await this.#refreshState(null)
    }
    if (random.chance(0.003)) {
      this.#logStep('time passes')
      await this.#simulation.advance(SESSION_MS_MAX)
      await this.#checkChanges([])
    }
    const open = this.#sessions.filter(({ client }) => !client.isClosed)
    this.#sessions.splice(0, this.#sessions.length, ...open)
    if (open.length < SESSIONS_MAX && random.chance(0.3)) await this.#connect()
    else if (open.length > 0) await this.#act(random.pick(open))
  }

  async #connect(): Promise<void> {
    const random = this.#random
    const isOpen = random.chance(0.15)
    const client = this.#simulation.connect(isOpen ? 'OPEN' : 'CLOSED', random.pick(HOSTS))
    const session: Session = {
      client,
      user: isOpen ? ANONYMOUS : null,
      endsMs: Number.POSITIVE_INFINITY,
      pending: [],
    }
    this.#sessions.push(session)
    if (isOpen) return
    if (random.chance(0.1)) await this.#send(session, ['ApiVersions'])
    if (random.chance(0.15)) await this.#tryInvalidLogin(session)
    else if (random.chance(0.9) && !client.isClosed) await this.#logIn(session, random.pick(USERS))
  }

  async #tryInvalidLogin(session: Session): Promise<void> {
    this.requestCount += 2
    const { user } = session
    // A failed reauthentication ends the current session.
    session.user = null
    this.#logStep(`${user} tries ${await tryInvalidLogin(this.#random, this.#simulation, session.client)}`)
  }

  async #logIn(session: Session, user: string): Promise<void> {
    const { user: before } = session
    this.requestCount += 2
    const startedMs = this.#simulation.environment.monotonicMs()
    const isAuthenticated = await logIn(this.#random, this.#simulation, session.client, user)
    this.#logStep(`${before} logs in as ${user}: ${isAuthenticated}`)
    invariant(
      !isAuthenticated || before === null || before === user,
      `${before} was able to reauthenticate as ${user}`,
    )
    session.user = isAuthenticated ? user : null
    session.endsMs = isAuthenticated ? this.#simulation.environment.monotonicMs() + SESSION_MS_MAX : startedMs
  }

  async #act(session: Session): Promise<void> {
    const random = this.#random
    const { client, user } = session
    if (client.listener === 'CLOSED' && random.chance(0.03)) {
      if (random.chance(0.3)) await this.#tryInvalidLogin(session)
      else await this.#logIn(session, user === null || random.chance(0.2) ? random.pick(USERS) : user)
    } else if (random.chance(0.02)) client.disconnect()
    else
      await this.#send(
        session,
        Array.from({ length: random.chance(0.9) ? 1 : 2 + random.below(3) }, () => random.pick(this.#apis)),
      )
  }

  /** Sends pipelined requests, then validates the state changes and responses. */
  async #send(session: Session, apis: readonly ApiName[]): Promise<void> {
    const { client, pending } = session
    if (this.#simulation.environment.monotonicMs() > this.#seenMs) await this.#checkChanges([])
    const isExpired = this.#simulation.environment.monotonicMs() >= session.endsMs
    const user = isExpired ? null : session.user
    for (const api of apis) pending.push(this.#createRequest(api, user))
    this.requestCount += apis.length
    this.#logStep(
      `${user} from ${client.host} sends ${pending.map(({ api, version }) => `${api} ${version}`)}`,
    )
    client.send(Buffer.concat(pending.map(({ frame }) => frame)))
    const count = pending.filter(({ expectsResponse }) => expectsResponse).length
    const isDone = await this.#simulation.until(() => client.isClosed || client.frameCount >= count)
    invariant(isDone, 'a request got no response and its connection stayed open')
    // A write may become visible after its response, and has no response with acks=0.
    if (apis.includes('Produce')) await settled(WRITE_TURNS)
    const actor: Actor = { user, host: client.host, permissions: [this.#state.permissions] }
    const before = this.#state
    await this.#checkChanges([actor], apis)
    this.#checkResponses(session, { ...actor, permissions: [before.permissions, this.#state.permissions] })
  }

  #createRequest(api: ApiName, user: string | null): PendingRequest {
    const { versionMin, versionMax } = API_TABLE[api]
    const correlationId = ++this.#correlationId
    for (;;) {
      const version = versionMin + this.#random.below(versionMax - versionMin + 1)
      const request = plausibleRequest(this.#random, api, version, this.#learned)
      try {
        const { pieces } = encodeRequest(
          API_TABLE[api],
          version,
          correlationId,
          user ?? 'nobody',
          request as never,
        )
        const frame = Buffer.concat(pieces as Buffer[])
        const expectsResponse = api !== 'Produce' || request['acks'] !== 0
        return {
          api,
          version,
          correlationId,
          frame,
          permissions: this.#state.permissions,
          user,
          expectsResponse,
        }
      } catch (error) {
        if (!(error instanceof UnwritableError)) throw error
      }
    }
  }

  /** Checks that the responses arrive in order and leak nothing to the actor. */
  #checkResponses({ client, pending }: Session, actor: Actor): void {
    const sentCanaries = new Set(pending.flatMap(({ frame }) => [...canariesIn(frame)]))
    const fetched = this.#fetchedBy(actor.user)
    for (const canary of sentCanaries) fetched.add(canary)
    for (const { api, version, correlationId, expectsResponse } of pending.splice(0)) {
      if (!expectsResponse) continue
      const response = client.next()
      if (response === undefined) return
      invariant(response.readInt32BE(0) === correlationId, 'responses must arrive in request order')
      const canary = leakedCanary(actor, api, response, api === 'Fetch' ? fetched : sentCanaries)
      invariant(canary === null, `${api} ${version} leaked ${canary} to ${actor.user}`)
      this.#learned.addAll(decodeResponse(API_TABLE[api], version, correlationId, response))
    }
  }

  /**
   * Returns all canaries (marked strings that reveal data leaks) that a user has sent. A fetch session may
   * return them in later responses.
   */
  #fetchedBy(user: string | null): Set<string> {
    const sentCanaries = this.#fetched.get(user) ?? new Set()
    this.#fetched.set(user, sentCanaries)
    return sentCanaries
  }

  /** Checks that each state change was authorized for one of the actors or happened in the background. */
  async #checkChanges(actors: readonly Actor[], apis: readonly ApiName[] = []): Promise<void> {
    this.#checkLog()
    const { written, environment } = this.#simulation
    const hasTimePassed = environment.monotonicMs() > this.#seenMs
    if (hasTimePassed || apis.some((api) => MEMBER_APIS.has(api))) written.add('__consumer_offsets')
    if (written.size === 0) return
    const before = this.#state
    const after = await this.#refreshState(before)
    for (const change of changesBetween(before, after)) {
      const transition = { before, after, isPasswordChange: apis.includes('AlterUserScramCredentials') }
      const isAuthorized =
        (hasTimePassed && isBackgroundChange(change, transition)) ||
        actors.some((actor) =>
          mayChange({ ...actor, permissions: [...actor.permissions, after.permissions] }, change, transition),
        )
      invariant(isAuthorized, `${actors.map(({ user }) => user)} may not change ${JSON.stringify(change)}`)
    }
  }

  async #refreshState(before: BrokerSnapshot | null): Promise<BrokerSnapshot> {
    const { written, environment } = this.#simulation
    const seen = new Set(written)
    written.clear()
    this.#seenMs = environment.monotonicMs()
    this.#state = await stateOf(this.#simulation, before, seen)
    return this.#state
  }

  #checkLog(): void {
    const { lines } = this.#simulation
    for (; this.#lineCount < lines.length; this.#lineCount++) {
      const line = lines[this.#lineCount]!
      invariant(!line.startsWith('ERROR'), `the broker logged an error: ${line}`)
      invariant(
        !line.includes(`${CANARY}p`) && !line.includes(`${CANARY}v`),
        `the log contains a secret: ${line}`,
      )
    }
  }
}

const OPERATIONS = [
  OPERATION.all,
  OPERATION.read,
  OPERATION.read,
  OPERATION.write,
  OPERATION.write,
  OPERATION.create,
  OPERATION.delete,
  OPERATION.alter,
  OPERATION.describe,
  OPERATION.describe,
  OPERATION.describeConfigs,
  OPERATION.alterConfigs,
]
const CLUSTER_OPERATIONS = [
  OPERATION.create,
  OPERATION.delete,
  OPERATION.describe,
  OPERATION.describeConfigs,
  OPERATION.alterConfigs,
  OPERATION.idempotentWrite,
  OPERATION.clusterAction,
  OPERATION.alter,
]
