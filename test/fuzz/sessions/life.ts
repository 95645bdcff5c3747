import { ZERO_UUID } from '../../../src/base/uuid.ts'
import { API_TABLE, type ApiName, decodeResponse, encodeRequest } from '../../../src/protocol/api.ts'
import { encodeBatch } from '../../../src/protocol/records.ts'
import { type ScramMechanism, saltPassword } from '../../../src/protocol/scram/keys.ts'
import { UnwritableError } from '../../../src/protocol/writer.ts'
import { settled } from '../../support/turns.ts'
import type { Chance } from '../chance.ts'
import { promised } from '../target.ts'
import { attackInternalTopics } from './internal-topics.ts'
import { comesWithTime, hiddenMark, marksIn, mayChange } from './judge.ts'
import { breakIn, logIn, passwordOf } from './logins.ts'
import { GROUPS, HOSTS, Learned, MARK, plausibleRequest, TOPICS, TRANSACTIONS, USERS } from './requests.ts'
import { type Actor, ALLOW, CLUSTER, DENY, LITERAL, MAY, PREFIXED, type Rights, TYPE } from './rights.ts'
import { changesBetween, type State, stateOf } from './state.ts'
import { SESSION_MS_MAX, type Visitor, type World } from './world.ts'

const ANONYMOUS = 'ANONYMOUS'
const AUDIT = '__audit'
/** The broker has written by then what it has seen. */
const AUDIT_MS = 5_000
const ANSWER_BYTES_MAX = 50_000_000
const WRITE_TURNS = 6
const SESSIONS_MAX = 5
/** The APIs that change who is in a group, which is written only when all members know it. */
const MEMBER_APIS: ReadonlySet<ApiName> = new Set(['JoinGroup', 'SyncGroup', 'LeaveGroup'])
const STEPS_TOLD = 12
const BROKER_MECHANISMS: readonly ScramMechanism[] = ['SCRAM-SHA-256', 'SCRAM-SHA-512']
const TOPIC_BEFORE_ID_SINCE = 13

/** One client, and what it has shown. */
interface Session {
  readonly visitor: Visitor
  /** null: nobody knows who it is. */
  user: string | null
  endsMs: number
  /** Requests without an answer, the oldest first. */
  readonly asked: Asked[]
}

interface Asked {
  readonly api: ApiName
  readonly version: number
  readonly correlationId: number
  readonly frame: Buffer
  /** The rights that there were when it was sent. */
  readonly rights: Rights
  readonly user: string | null
  readonly isAnswered: boolean
}

/** The life of one broker, in which strangers and users with few rights ask for whatever comes to their minds. */
export class Life {
  requestCount = 0
  readonly #chance: Chance
  readonly #world: World
  readonly #learned = new Learned()
  readonly #sessions: Session[] = []
  readonly #steps: string[] = []
  readonly #fetched = new Map<string | null, Set<string>>()
  readonly #apis: readonly ApiName[]
  #state!: State
  #lineCount = 0
  #seenMs = 0
  #correlationId = 0

  constructor(chance: Chance, world: World) {
    this.#chance = chance
    this.#world = world
    this.#apis = world.apis
  }

  /** Throws where somebody has got what they may not have. */
  async live(requestsMax: number): Promise<void> {
    try {
      await this.#prepare()
      while (this.requestCount < requestsMax) await this.#step()
      for (const session of this.#sessions) session.visitor.leave()
      await this.#readAudit()
      await attackInternalTopics(this.#world, this.#state.rights)
    } catch (error) {
      if (error instanceof Error) error.message += `\n${this.#steps.join('\n')}`
      throw error
    }
  }

  /** Looks for secrets in what the broker has written of all that it was asked. */
  async #readAudit(): Promise<void> {
    await this.#world.pass(AUDIT_MS)
    const { topicId } = (await this.#world.call('Metadata', { topics: null })).topics.find(
      ({ name }) => name === AUDIT,
    )!
    const partition = {
      partition: 0,
      partitionMaxBytes: ANSWER_BYTES_MAX,
      currentLeaderEpoch: -1,
      fetchOffset: 0,
      lastFetchedEpoch: -1,
      logStartOffset: -1,
      replicaDirectoryId: ZERO_UUID,
      highWatermark: 0,
    }
    const { responses } = await this.#world.call('Fetch', {
      maxBytes: ANSWER_BYTES_MAX,
      sessionEpoch: -1,
      topics: [{ topic: '', topicId, partitions: [partition] }],
    })
    const records = responses[0]!.partitions[0]!.records!
    promised(records.length > 0, 'there is an audit')
    for (const mark of marksIn(records))
      promised(!'pv'.includes(mark.at(-2)!), `the audit has no secrets: ${mark}`)
  }

  #told(step: string): void {
    this.#steps.push(step)
    if (this.#steps.length > STEPS_TOLD) this.#steps.shift()
  }

  async #prepare(): Promise<void> {
    await this.#makeUsers()
    await this.#makeTopics()
    // The first question makes the topics of both coordinators.
    for (const [keyType, coordinatorKeys] of [GROUPS, TRANSACTIONS].entries())
      await this.#world.call('FindCoordinator', { keyType, coordinatorKeys: [...coordinatorKeys] })
    for (const transactionalId of TRANSACTIONS) {
      const { errorCode } = await this.#world.call('InitProducerId', {
        transactionalId,
        transactionTimeoutMs: 60_000,
        producerId: -1,
        producerEpoch: -1,
      })
      promised(errorCode === 0, 'there are transactions')
    }
    for (const groupId of GROUPS) {
      const { topics } = await this.#world.call(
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
                committedMetadata: `${MARK}m${groupId.at(-1)}`,
              },
            ],
          })),
        },
        9,
      )
      promised(
        topics.every(({ partitions }) => partitions[0]!.errorCode === 0),
        'there are groups',
      )
    }
    for (let count = 0; count < 24; count++) await this.#changeRules()
    await this.#see(null)
  }

  async #makeUsers(): Promise<void> {
    const upsertions = []
    for (const name of USERS)
      for (const [index, mechanism] of BROKER_MECHANISMS.entries()) {
        const salt = Buffer.from(`salt-of-${name}`)
        const saltedPassword = await saltPassword(mechanism, passwordOf(name), salt, 4_096)
        upsertions.push({ name, mechanism: index + 1, iterations: 4_096, salt, saltedPassword })
      }
    // One that is named twice in a request is refused.
    for (const half of [0, 1])
      await this.#world.call('AlterUserScramCredentials', {
        deletions: [],
        upsertions: upsertions.filter((_, index) => index % 2 === half),
      })
  }

  /** Makes those that are not there, with a record that shows where it is from. */
  async #makeTopics(): Promise<void> {
    const { topics } = await this.#world.call('Metadata', { topics: null })
    const missing = TOPICS.filter((topic) => topics.every(({ name }) => name !== topic))
    await this.#world.call('CreateTopics', {
      timeoutMs: 1_000,
      topics: missing.map((name) => ({
        name,
        numPartitions: 2,
        replicationFactor: 1,
        assignments: [],
        configs: [],
      })),
    })
    const value = (name: string): Buffer => Buffer.from(`${MARK}v${name.at(-1)}-is-secret`)
    await this.#world.call(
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
    const made = await this.#world.call('Metadata', { topics: null })
    for (const { topicId } of made.topics) this.#learned.add('topicId', topicId)
  }

  /** Gives somebody a right, takes one away, or forbids something. */
  async #changeRules(): Promise<void> {
    const chance = this.#chance
    if (chance.is(0.35)) {
      const principalFilter = `User:${chance.pick([...USERS, ANONYMOUS, '*'])}`
      const resourceTypeFilter = chance.pick([TYPE.topic, TYPE.group, TYPE.cluster, TYPE.transaction])
      await this.#world.call('DeleteAcls', {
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
    const [resourceType, names] = chance.pick([
      [TYPE.topic, TOPICS],
      [TYPE.topic, TOPICS],
      [TYPE.topic, TOPICS],
      [TYPE.group, GROUPS],
      [TYPE.transaction, TRANSACTIONS],
      [TYPE.cluster, [CLUSTER]],
    ] as const)
    const isWhole = resourceType === TYPE.cluster || chance.is(0.85)
    await this.#world.call('CreateAcls', {
      creations: [
        {
          resourceType,
          resourceName: isWhole ? chance.pick<string>(names) : chance.pick([MARK, '*']),
          resourcePatternType: isWhole || chance.is(0.2) ? LITERAL : PREFIXED,
          principal: `User:${chance.pick([...USERS, ...USERS, ANONYMOUS, '*'])}`,
          host: chance.is(0.8) ? '*' : chance.pick(HOSTS),
          operation: chance.pick(resourceType === TYPE.cluster ? CLUSTER_OPERATIONS : OPERATIONS),
          permissionType: chance.is(0.7) ? ALLOW : DENY,
        },
      ],
    })
  }

  async #step(): Promise<void> {
    const chance = this.#chance
    if (chance.is(0.03)) {
      this.#told('the rules change')
      await this.#changeRules()
      if (chance.is(0.3)) await this.#makeTopics()
      if (chance.is(0.1)) await this.#makeUsers()
      await this.#see(null)
    }
    if (chance.is(0.003)) {
      this.#told('time passes')
      await this.#world.pass(SESSION_MS_MAX)
      await this.#look([])
    }
    const open = this.#sessions.filter(({ visitor }) => !visitor.isClosed)
    this.#sessions.splice(0, this.#sessions.length, ...open)
    if (open.length < SESSIONS_MAX && chance.is(0.3)) await this.#enter()
    else if (open.length > 0) await this.#act(chance.pick(open))
  }

  async #enter(): Promise<void> {
    const chance = this.#chance
    const isOpen = chance.is(0.15)
    const visitor = this.#world.connect(isOpen ? 'OPEN' : 'CLOSED', chance.pick(HOSTS))
    const session: Session = {
      visitor,
      user: isOpen ? ANONYMOUS : null,
      endsMs: Number.POSITIVE_INFINITY,
      asked: [],
    }
    this.#sessions.push(session)
    if (isOpen) return
    if (chance.is(0.1)) await this.#ask(session, ['ApiVersions'])
    if (chance.is(0.15)) await this.#breakIn(session)
    else if (chance.is(0.9) && !visitor.isClosed) await this.#logIn(session, chance.pick(USERS))
  }

  async #breakIn(session: Session): Promise<void> {
    this.requestCount += 2
    const { user } = session
    // A session that is under way goes on until its end, and with the attempt.
    session.user = null
    this.#told(`${user} tries ${await breakIn(this.#chance, this.#world, session.visitor)}`)
  }

  async #logIn(session: Session, user: string): Promise<void> {
    const { user: before } = session
    this.requestCount += 2
    const startedMs = this.#world.environment.monotonicMs()
    const isIn = await logIn(this.#chance, this.#world, session.visitor, user)
    this.#told(`${before} logs in as ${user}: ${isIn}`)
    promised(!isIn || before === null || before === user, `${before} does not become ${user}`)
    session.user = isIn ? user : null
    session.endsMs = isIn ? this.#world.environment.monotonicMs() + SESSION_MS_MAX : startedMs
  }

  async #act(session: Session): Promise<void> {
    const chance = this.#chance
    const { visitor, user } = session
    if (visitor.listener === 'CLOSED' && chance.is(0.03)) {
      if (chance.is(0.3)) await this.#breakIn(session)
      else await this.#logIn(session, user === null || chance.is(0.2) ? chance.pick(USERS) : user)
    } else if (chance.is(0.02)) visitor.leave()
    else
      await this.#ask(
        session,
        Array.from({ length: chance.is(0.9) ? 1 : 2 + chance.below(3) }, () => chance.pick(this.#apis)),
      )
  }

  /** Sends the requests in one breath, and looks at what comes of them. */
  async #ask(session: Session, apis: readonly ApiName[]): Promise<void> {
    const { visitor, asked } = session
    if (this.#world.environment.monotonicMs() > this.#seenMs) await this.#look([])
    const isOver = this.#world.environment.monotonicMs() >= session.endsMs
    const user = isOver ? null : session.user
    for (const api of apis) asked.push(this.#made(api, user))
    this.requestCount += apis.length
    this.#told(`${user} from ${visitor.host} asks ${asked.map(({ api, version }) => `${api} ${version}`)}`)
    visitor.send(Buffer.concat(asked.map(({ frame }) => frame)))
    const count = asked.filter(({ isAnswered }) => isAnswered).length
    const isAboutMembers = apis.some((api) => MEMBER_APIS.has(api))
    const isDone = await this.#world.until(() => visitor.isClosed || visitor.frameCount >= count)
    promised(isDone, 'each request is answered, or its connection is closed')
    // What is written may be seen a little later than it is answered, or is not answered at all.
    if (apis.includes('Produce')) await settled(WRITE_TURNS)
    const actor: Actor = { user, host: visitor.host, rights: [this.#state.rights] }
    const before = this.#state
    await this.#look([actor], isAboutMembers)
    this.#read(session, { ...actor, rights: [before.rights, this.#state.rights] })
  }

  #made(api: ApiName, user: string | null): Asked {
    const { versionMin, versionMax } = API_TABLE[api]
    const correlationId = ++this.#correlationId
    for (;;) {
      const version = versionMin + this.#chance.below(versionMax - versionMin + 1)
      const request = plausibleRequest(this.#chance, api, version, this.#learned)
      try {
        const { pieces } = encodeRequest(
          API_TABLE[api],
          version,
          correlationId,
          user ?? 'nobody',
          request as never,
        )
        const frame = Buffer.concat(pieces as Buffer[])
        const isAnswered = api !== 'Produce' || request['acks'] !== 0
        return { api, version, correlationId, frame, rights: this.#state.rights, user, isAnswered }
      } catch (error) {
        if (!(error instanceof UnwritableError)) throw error
      }
    }
  }

  /** Goes through the answers: in their order, and with nothing in them that is hidden from whoever asked. */
  #read({ visitor, asked }: Session, actor: Actor): void {
    const said = new Set(asked.flatMap(({ frame }) => [...marksIn(frame)]))
    const fetched = this.#fetchedBy(actor.user)
    for (const mark of said) fetched.add(mark)
    for (const { api, version, correlationId, isAnswered } of asked.splice(0)) {
      if (!isAnswered) continue
      const answer = visitor.next()
      if (answer === undefined) return
      promised(answer.readInt32BE(0) === correlationId, 'answers come in the order of the requests')
      const mark = hiddenMark(actor, api, answer, api === 'Fetch' ? fetched : said)
      promised(mark === null, `${api} ${version} does not tell ${actor.user} of ${mark}`)
      this.#learned.addAll(decodeResponse(API_TABLE[api], version, correlationId, answer))
    }
  }

  /** The marks that a user has ever said: a session of fetches keeps them, and tells of them later. */
  #fetchedBy(user: string | null): Set<string> {
    const said = this.#fetched.get(user) ?? new Set()
    this.#fetched.set(user, said)
    return said
  }

  /** Looks at what has changed, and whether one of the actors had the right to it, or it came with time. */
  async #look(actors: readonly Actor[], isTold = false): Promise<void> {
    this.#readLog()
    const { written, environment } = this.#world
    const hasTimePassed = environment.monotonicMs() > this.#seenMs
    if (isTold || hasTimePassed) written.add('__consumer_offsets')
    if (written.size === 0) return
    const before = this.#state
    const after = await this.#see(before)
    for (const change of changesBetween(before, after)) {
      const around = { before, after }
      const isRight =
        (hasTimePassed && comesWithTime(change, around)) ||
        actors.some((actor) =>
          mayChange({ ...actor, rights: [...actor.rights, after.rights] }, change, around),
        )
      promised(isRight, `${actors.map(({ user }) => user)} may not change ${JSON.stringify(change)}`)
    }
  }

  async #see(before: State | null): Promise<State> {
    const { written, environment } = this.#world
    const seen = new Set(written)
    written.clear()
    this.#seenMs = environment.monotonicMs()
    this.#state = await stateOf(this.#world, before, seen)
    return this.#state
  }

  #readLog(): void {
    const { lines } = this.#world
    for (; this.#lineCount < lines.length; this.#lineCount++) {
      const line = lines[this.#lineCount]!
      promised(!line.startsWith('ERROR'), `the broker has no faults: ${line}`)
      promised(!line.includes(`${MARK}p`) && !line.includes(`${MARK}v`), `the log has no secrets: ${line}`)
    }
  }
}

const OPERATIONS = [
  MAY.all,
  MAY.read,
  MAY.read,
  MAY.write,
  MAY.write,
  MAY.create,
  MAY.delete,
  MAY.alter,
  MAY.describe,
  MAY.describe,
  MAY.describeConfigs,
  MAY.alterConfigs,
]
const CLUSTER_OPERATIONS = [
  MAY.create,
  MAY.delete,
  MAY.describe,
  MAY.describeConfigs,
  MAY.alterConfigs,
  MAY.idempotentWrite,
  MAY.clusterAction,
  MAY.alter,
]
