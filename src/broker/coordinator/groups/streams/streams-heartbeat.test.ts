import { afterEach, beforeEach, expect, it } from 'vitest'
import { durableState } from '../../../../../test/support/fixtures/durable-group-state.ts'
import {
  commitOf,
  GroupMachineFixture,
  offsetOf,
} from '../../../../../test/support/fixtures/group-machine-fixture.ts'
import { streamsJoin, topicInfo, topologyOf } from '../../../../../test/support/fixtures/streams-topology.ts'
import { runSteps } from '../../../../base/time-slice.ts'
import type { Uuid } from '../../../../base/uuid.ts'
import { ERROR_CODES } from '../../../../protocol/error-codes.ts'
import {
  defaultStreamsGroupHeartbeatResponse,
  type StreamsGroupHeartbeatRequest,
} from '../../../../protocol/generated/streams-groups.ts'
import { staticGroupSettings } from '../../../options/group-settings.ts'
import type { AssignableTopic } from '../../known-topics.ts'
import type { GroupOperation } from '../group.ts'
import { loadGroupType } from '../group-type-registry.ts'
import type { Endpoint } from './endpoints.ts'
import { streamsHeartbeat } from './streams-heartbeat.ts'
import { STATUS_CODES } from './task-layout.ts'

const TOPOLOGY = topologyOf({ sourceTopics: ['t', 'small'], stateChangelogTopics: [topicInfo('log')] })
const catalog = { byName: new Map<string, AssignableTopic>(), byId: new Map(), version: 0 }
let configs: Record<string, string>
let fixture: GroupMachineFixture

function setTopics(counts: Record<string, number>): void {
  catalog.byName.clear()
  catalog.version++
  for (const [name, length] of Object.entries(counts))
    catalog.byName.set(name, { id: name as Uuid, name, partitions: { length } })
}

const load = (log: GroupMachineFixture['events'], config = {}) =>
  new GroupMachineFixture(
    { ...config, settingsOf: (id) => staticGroupSettings({}, configs)(id) },
    log,
    0,
    catalog,
  )
const state = () => fixture.machine.groups.get('g')?.reportedState

beforeEach(async () => {
  await loadGroupType('streams')
  configs = { 'streams.initial.rebalance.delay.ms': '0', 'streams.assignment.interval.ms': '0' }
  setTopics({ t: 2, small: 1, log: 2 })
  fixture = load([])
})

afterEach(() => expect(durableState(load(fixture.events).machine)).toEqual(durableState(fixture.machine)))

/** A stream thread that reports the tasks of the last response. */
class Thread {
  next: StreamsGroupHeartbeatRequest
  connectionId = 1
  endpoints: Endpoint[] = []

  constructor(id: string, processId = id) {
    this.next = { ...streamsJoin('g', id, TOPOLOGY), processId, userEndpoint: { host: processId, port: 1 } }
  }

  /** The partitions of the active tasks, and those of the standby tasks. */
  get tasks(): number[][] {
    return [this.next.activeTasks!, this.next.standbyTasks!].map((list) =>
      list.flatMap((each) => each.partitions),
    )
  }

  heartbeat(fields: Partial<StreamsGroupHeartbeatRequest> = {}) {
    const client = { clientId: 'c', clientHost: '/h', connectionId: this.connectionId }
    const operation: GroupOperation<unknown> = (group, decision) =>
      streamsHeartbeat(group, { ...this.next, ...fields }, client, decision)
    const result = fixture.request<'operation'>({ kind: 'operation', groupId: 'g', operation })
      .result as ReturnType<typeof streamsHeartbeat>
    const response = {
      ...defaultStreamsGroupHeartbeatResponse(),
      ...('errorCode' in result ? result : result.response),
    }
    const { memberEpoch, endpointInformationEpoch, activeTasks, standbyTasks } = response
    if ('response' in result) {
      result.onResponse?.()
      if (result.endpoints) this.endpoints = runSteps(result.endpoints)
      this.next = {
        ...this.next,
        topology: null,
        memberEpoch,
        endpointInformationEpoch,
        ...(activeTasks && { activeTasks, standbyTasks }),
      }
    }
    return { ...response, codes: response.status!.map(({ statusCode }) => statusCode) }
  }
}

/** Sends heartbeats until the group is stable, and checks after each that no task runs twice. */
function settle(...threads: Thread[]): void {
  for (let round = 0; round < 5; round++)
    for (const thread of threads) {
      expect(thread.heartbeat().errorMessage).toBeNull()
      const claims = threads.flatMap(({ tasks, next }) => [
        ...tasks[0]!,
        ...tasks.flat().map((task) => `${next.processId}${task}`),
      ])
      expect(new Set(claims).size).toBe(claims.length)
    }
  expect(state()).toBe('Stable')
}

it('delays the first assignment, and then assigns to all members at once', () => {
  configs = {}
  const threads = [new Thread('a'), new Thread('b')]
  for (const thread of threads)
    expect(thread.heartbeat()).toMatchObject({
      memberEpoch: 1,
      activeTasks: [],
      codes: [STATUS_CODES.ASSIGNMENT_DELAYED],
    })
  fixture.advance(3000)
  expect(state()).toBe('Reconciling')
  for (const thread of threads) expect(thread.heartbeat()).toMatchObject({ memberEpoch: 3, codes: [] })
  expect(state()).toBe('Stable')
})

it('adds standbys when the config changes, and moves a copy within a process only after its release', () => {
  const a = new Thread('a')
  const b = new Thread('b')
  const sibling = new Thread('b2', 'b')
  settle(a, b)
  configs['streams.num.standby.replicas'] = '1'
  settle(a, b)
  expect([a.tasks, b.tasks]).toEqual([
    [[0], [1]],
    [[1], [0]],
  ])
  settle(new Thread('a2', 'a'), sibling, a, b)
  expect(sibling.tasks).toEqual([[], [0]])
})

it('lists the existing partitions of each endpoint, and updates the list when partitions or members change', () => {
  const a = new Thread('a')
  const b = new Thread('b')
  const idle = new Thread('c')
  const routes = () =>
    a.endpoints.map((each) =>
      each.activePartitions.map(({ topic, partitions }) => `${topic}${partitions}`).join(),
    )
  settle(a, b, idle)
  expect(routes()).toEqual(['t0,small0', 't1', ''])
  idle.heartbeat({ memberEpoch: -1 })
  settle(a, b)
  expect(routes()).toEqual(['t0,small0', 't1'])
  setTopics({ t: 2, small: 2, log: 2 })
  settle(a, b)
  expect(routes()).toEqual(['t0,small0', 't1,small1'])
})

it('lists an endpoint once, with the partitions of all its threads', () => {
  const first = new Thread('a1', 'a')
  settle(first, new Thread('a2', 'a'))
  expect(first.endpoints).toMatchObject([
    { activePartitions: [{ topic: 't', partitions: [0, 1] }, { topic: 'small' }] },
  ])
})

it('revokes all tasks while a source topic is missing, and continues with fewer partitions', () => {
  const a = new Thread('a')
  settle(a)
  const { activeTasks } = a.next
  setTopics({})
  expect(a.heartbeat()).toMatchObject({ activeTasks: [], codes: [STATUS_CODES.MISSING_SOURCE_TOPICS] })
  expect(state()).toBe('NotReady')
  setTopics({ t: 1, small: 1, log: 1 })
  expect(a.heartbeat({ activeTasks }).errorCode).toBe(ERROR_CODES.NONE)
  settle(a)
  expect(a.tasks).toEqual([[0], []])
  expect(a.heartbeat({ activeTasks }).errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
})

it('keeps all tasks after a failover to a broker with stale metadata', () => {
  configs['streams.num.standby.replicas'] = '1'
  const a = new Thread('a')
  const b = new Thread('b')
  settle(a, b)
  setTopics({})
  configs = {}
  fixture = load(fixture.events)
  fixture.machine.mayHoldNewerTopics = true
  const eventCount = fixture.events.length
  expect(a.heartbeat()).toMatchObject({ errorCode: 0, activeTasks: null, codes: [] })
  expect(fixture.events).toHaveLength(eventCount)
})

it('sends the tasks again only if a member that has reconnected reports other tasks', () => {
  const a = new Thread('a')
  const { activeTasks } = a.heartbeat()
  expect(a.heartbeat({ activeTasks: [] }).activeTasks).toBeNull()
  a.connectionId++
  expect(a.heartbeat().activeTasks).toBeNull()
  expect(a.heartbeat({ activeTasks: [] }).activeTasks).toEqual(activeTasks)
})

it('relays a shutdown request until the group is empty', () => {
  const a = new Thread('a')
  const b = new Thread('b')
  settle(a, b)
  b.heartbeat({ memberEpoch: -1, shutdownApplication: true })
  expect(a.heartbeat().codes).toEqual([STATUS_CODES.SHUTDOWN_APPLICATION])
  fixture.advance(45_000)
  expect(new Thread('c').heartbeat().codes).toEqual([])
})

it('keeps the first topology until the group is deleted', () => {
  settle(new Thread('a'))
  fixture.advance(45_000)
  const topology = topologyOf({ sourceTopics: ['t'] })
  for (const other of [topology, { ...TOPOLOGY, epoch: 1 }])
    expect(new Thread('b').heartbeat({ topology: other }).errorCode).toBe(ERROR_CODES.INVALID_REQUEST)
  fixture.request({ kind: 'delete-groups', groupIds: ['g'] })
  expect(new Thread('b').heartbeat({ topology }).errorCode).toBe(ERROR_CODES.NONE)
})

it('accepts a commit at an older epoch only for the inputs of tasks that have stayed active', () => {
  configs['streams.num.standby.replicas'] = '1'
  const a = new Thread('a')
  const generation = a.heartbeat().memberEpoch
  settle(a, new Thread('b'))
  const commit = (topic: string, partition: number) =>
    fixture.request<'commit'>(
      commitOf({ memberId: 'a', generation, offsets: [offsetOf(partition, 5, { topic })] }),
    ).error
  expect([commit('t', 0), commit('t', 1), commit('log', 0)]).toEqual([
    'NONE',
    'STALE_MEMBER_EPOCH',
    'STALE_MEMBER_EPOCH',
  ])
})

it('charges the topology to the memory limit, and creates no group for a rejected join', () => {
  fixture = load([], { memoryBytesMax: 1_000_000 })
  const topology = topologyOf({ sourceTopics: Array.from({ length: 4000 }, (_, index) => `topic-${index}`) })
  expect(new Thread('a').heartbeat({ topology }).errorCode).toBe(ERROR_CODES.GROUP_MAX_SIZE_REACHED)
  expect(state()).toBeUndefined()
})
