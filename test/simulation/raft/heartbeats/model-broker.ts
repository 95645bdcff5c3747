import {
  DEFAULT_RAFT_TIMEOUTS,
  type LocalReplica,
} from '../../../../src/raft/heartbeats/coalesced-heartbeat.ts'
import { HeartbeatManager } from '../../../../src/raft/heartbeats/heartbeat-manager.ts'
import type { RaftMessage } from '../../../../src/raft/messages.ts'
import { comparePositions } from '../../../../src/raft/model/log-position.ts'
import type { ReplicaId } from '../../../../src/raft/model/replica-id.ts'
import type { RaftGroup } from '../../../../src/raft/raft-group.ts'
import { ModelLog } from '../model-log.ts'
import { ModelReplica, type Observer } from '../model-replica.ts'
import { Violation } from '../oracle.ts'
import type { Frame, Link } from './link.ts'
import { type ModelGroup, nodeOf } from './model-group.ts'

const BATCHES_MAX = 14
/** The maximum network latency of a frame. */
const DELAY_MS_MAX = 30

/** A replica during one lifetime of its broker process. */
class OpenReplica implements LocalReplica {
  readonly model: ModelReplica
  readonly modelGroup: ModelGroup
  readonly group: RaftGroup

  constructor(model: ModelReplica, modelGroup: ModelGroup) {
    this.model = model
    this.modelGroup = modelGroup
    this.group = model.group!
  }

  get topicId(): ModelGroup['topicId'] {
    return this.modelGroup.topicId
  }

  get partition(): number {
    return this.modelGroup.partition
  }

  withGroup(work: (group: RaftGroup) => void): void {
    this.model.call(work)
  }
}

/** The simulation state that all brokers share. */
export interface SimulationContext {
  nowMs: number
  readonly random: () => number
  readonly groups: readonly ModelGroup[]
  readonly links: readonly Link[]
  nextValue: number
  /** Whether writes are suspended. */
  isQuiet: boolean
  /** Whether leadership transfers and membership changes occur. */
  hasAdminOperations: boolean
  /** The most frames that a broker handles per step. A low value simulates overload. */
  readonly framesMax: number
}

/** A minimal broker whose replicas are timed by the real `HeartbeatManager`. */
export class ModelBroker implements Observer {
  readonly node: number
  readonly #simulation: SimulationContext
  readonly #models = new Map<ModelReplica, ModelGroup>()
  readonly #links: readonly Link[]
  /** Open replicas by ID. Empty while the process is down. */
  readonly #open = new Map<ReplicaId, OpenReplica>()
  /** The last connection that the broker saw on each link. */
  readonly #connections = new Map<Link, number>()
  #heartbeats: HeartbeatManager | null = null
  #nextTickMs = 0
  #isFlushRequested = false
  pausedUntilMs = 0
  confirmations = 0

  constructor(node: number, simulation: SimulationContext) {
    this.node = node
    this.#simulation = simulation
    this.#links = simulation.links.filter(({ nodes }) => nodes.includes(node))
    for (const group of simulation.groups) {
      const name = group.replicas.find((replica) => nodeOf(replica) === node)
      if (name === undefined) continue
      const log = new ModelLog(name, group.initialLogOf(name), (bound) => this.#randomInt(bound))
      const model = new ModelReplica(name, log, this)
      model.group = null
      this.#models.set(model, group)
    }
  }

  get isUp(): boolean {
    return this.#heartbeats !== null
  }

  get replicas(): Iterable<OpenReplica> {
    return this.#open.values()
  }

  start(): void {
    const { nowMs, random } = this.#simulation
    const heartbeats = new HeartbeatManager({
      nowMs,
      random,
      nodeOf,
      findReplica: (_topicId, partition, name) => {
        const replica = this.#open.get(name) ?? null
        return replica?.partition === partition ? replica : null
      },
      send: (node, heartbeat) => this.#send(node, { type: 'heartbeat', heartbeat }),
      scheduleFlush: () => {
        this.#isFlushRequested = true
      },
    })
    for (const [model, group] of this.#models) {
      model.start()
      const replica = new OpenReplica(model, group)
      this.#open.set(model.id, replica)
      heartbeats.addReplica(replica, group.voters[0] === model.id, nowMs)
    }
    this.#heartbeats = heartbeats
    this.#nextTickMs = nowMs + this.#randomInt(DEFAULT_RAFT_TIMEOUTS.heartbeatIntervalMs)
  }

  crash(isPowerLoss: boolean): void {
    this.#heartbeats = null
    this.#open.clear()
    this.#connections.clear()
    for (const link of this.#links) link.disconnect()
    for (const model of this.#models.keys()) {
      model.crash(isPowerLoss, 0)
      model.log.recover()
    }
  }

  /** Runs one event loop iteration. Timers, sockets and clients are served in random order. */
  step(): void {
    const { nowMs } = this.#simulation
    const heartbeats = this.#heartbeats
    if (heartbeats === null || nowMs < this.pausedUntilMs) return
    const parts = [
      () => this.#receiveFrames(heartbeats),
      () => this.#tick(heartbeats),
      () => this.#serve(heartbeats),
    ]
    const first = this.#randomInt(3)
    for (let part = 0; part < 3; part++) parts[(first + part) % 3]!()
    this.#replicate()
    if (this.#isFlushRequested) heartbeats.flush(nowMs)
    this.#isFlushRequested = false
  }

  decided(model: ModelReplica, group: RaftGroup, previousRole: string): void {
    const modelGroup = this.#models.get(model)!
    const { nowMs } = this.#simulation
    if (group.role === 'elected' && previousRole !== 'elected') {
      modelGroup.oracle.elected(model.id, group.term, model.log)
      group.setLearners(modelGroup.replicas)
    }
    modelGroup.oracle.committed(model.id, group.commit, model.log)
    modelGroup.recordCommit(group.commit, nowMs)
    const replica = this.#open.get(model.id)
    if (replica !== undefined) this.#heartbeats?.onReplicaChanged(replica, nowMs)
  }

  sent(messages: readonly RaftMessage[]): void {
    for (const message of messages) this.#send(nodeOf(message.to), { type: 'message', message })
  }

  /** Confirms leadership as a linearizable read does, and checks that the replica is not stale. */
  #confirmLeadership(replica: OpenReplica): void {
    const { modelGroup, group } = replica
    const { committed } = modelGroup
    this.#heartbeats?.confirmLeadership(replica, (isLeader) => {
      if (!isLeader) return
      this.confirmations++
      if (comparePositions(group.commit, committed) < 0)
        throw new Violation(`${group.self} confirmed its leadership with a stale commit position`)
    })
  }

  #receiveFrames(heartbeats: HeartbeatManager): void {
    let left = this.#simulation.framesMax
    for (const link of this.#links) {
      const node = link.other(this.node)
      const known = this.#connections.get(link)
      if (known !== undefined && (!link.isOpen || known !== link.connection)) {
        this.#connections.delete(link)
        heartbeats.onDisconnected(node)
      }
      if (link.isOpen && !this.#connections.has(link)) {
        this.#connections.set(link, link.connection)
        heartbeats.onConnected(node)
      }
      for (; left > 0; left--) {
        const frame = link.receive(this.node, this.#simulation.nowMs)
        if (frame === null) break
        this.#handleFrame(heartbeats, node, frame)
      }
    }
  }

  #handleFrame(heartbeats: HeartbeatManager, node: number, frame: Frame): void {
    const { nowMs } = this.#simulation
    switch (frame.type) {
      case 'heartbeat':
        this.#send(node, { type: 'reply', reply: heartbeats.handleHeartbeat(node, frame.heartbeat, nowMs) })
        return
      case 'reply':
        heartbeats.handleResponse(node, frame.reply, nowMs)
        return
      case 'message': {
        const replica = this.#open.get(frame.message.to)
        if (replica === undefined) return
        const isLeaderAlive = heartbeats.isLeaderAlive(replica, nowMs)
        replica.withGroup((group) => group.step(frame.message, isLeaderAlive))
      }
    }
  }

  #tick(heartbeats: HeartbeatManager): void {
    const { nowMs } = this.#simulation
    if (nowMs < this.#nextTickMs) return
    this.#nextTickMs = nowMs + DEFAULT_RAFT_TIMEOUTS.heartbeatIntervalMs
    heartbeats.tick(nowMs)
  }

  /** Performs random reads, writes and disk syncs. */
  #serve(heartbeats: HeartbeatManager): void {
    const { nowMs } = this.#simulation
    for (const replica of this.#open.values()) {
      if (this.#randomInt(2) === 0) replica.model.syncJournal()
      if (this.#randomInt(2) === 0) replica.model.syncFile()
    }
    // Leadership confirmation must be correct without pause detection.
    for (const replica of this.#open.values()) if (this.#randomInt(8) === 0) this.#confirmLeadership(replica)
    if (heartbeats.isRecoveringFromPause(nowMs)) {
      this.#nextTickMs = nowMs
      return
    }
    for (const replica of this.#open.values()) {
      const { group, model, modelGroup } = replica
      if (group.leader !== group.self || this.#randomInt(6) > 0) continue
      if (group.role === 'leader') modelGroup.checkStaleness(group.self, group.commit, nowMs)
      if (this.#simulation.isQuiet) continue
      if (this.#simulation.hasAdminOperations && this.#randomInt(50) === 0) this.#runAdminOperation(replica)
      else if (group.role !== 'resigning' && model.log.batches.length < BATCHES_MAX) this.#produce(replica)
    }
    for (const replica of this.#open.values()) this.#applyRetention(replica)
  }

  /** Starts or cancels a leadership transfer, or changes the voters. */
  #runAdminOperation({ model, modelGroup }: OpenReplica): void {
    const count = 1 + this.#randomInt(3)
    const first = this.#randomInt(modelGroup.replicas.length)
    const voters = [...modelGroup.replicas, ...modelGroup.replicas].slice(first, first + count)
    model.call((group) => {
      if (group.role === 'resigning') group.cancelTransfer()
      else if (this.#randomInt(2) === 0) group.transferLeadership(voters[0]!)
      else group.changeVoters([...new Set(voters)])
    })
  }

  #applyRetention({ group, model: { log } }: OpenReplica): void {
    if (log.batches.length < BATCHES_MAX) return
    const last = log.batches.findLast(({ endOffset }) => endOffset <= group.commit.offset)
    if (last !== undefined) log.startAt(last.endOffset)
  }

  #produce({ model }: OpenReplica): void {
    const { log } = model
    const baseOffset = log.endOffset
    const { term } = log.marks.last()
    log.append({ value: this.#simulation.nextValue++, term, baseOffset, endOffset: baseOffset + 1 })
    model.call((group) => group.onLogProgress())
  }

  #replicate(): void {
    for (const { group, model } of this.#open.values())
      for (const follower of group.followers)
        model.call(() => {
          const from = group.nextFor(follower)
          if (from !== null) group.sendEntries(follower, from, model.log.entriesAfter(from, 3))
        })
  }

  #send(node: number, frame: Frame): boolean {
    const link = this.#links.find((one) => one.other(this.node) === node)
    const connection = link === undefined ? undefined : this.#connections.get(link)
    if (link === undefined || connection === undefined) return false
    link.send(node, connection, frame, this.#simulation.nowMs + this.#randomInt(DELAY_MS_MAX))
    return true
  }

  #randomInt(bound: number): number {
    return Math.floor(this.#simulation.random() * bound)
  }
}
