import { describe, expect, it } from 'vitest'
import { replayFromCheckpoint } from '../../../test/support/checkers/checkpoint-equivalence.ts'
import fc from '../../../test/support/data/seeded-fast-check.ts'
import { CLUSTER_ID } from '../../../test/support/fixtures/metadata-fixture.ts'
import {
  directoryOf,
  MetadataCluster,
} from '../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import type { Uuid } from '../../base/uuid.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { diffImages } from './image-diff.ts'
import { metadataEventCodec } from './metadata-codec.ts'
import type { MetadataEvent } from './metadata-event.ts'
import { type MetadataChange, MetadataState, type TopicImage } from './metadata-image.ts'
import { MetadataMachine } from './metadata-machine.ts'

const names = fc.constantFrom('a', 'b', 'c')
const node = fc.integer({ min: 1, max: 5 })
const step = fc.oneof(
  fc.record({ do: fc.constant('create' as const), name: names, count: fc.integer({ min: 1, max: 3 }) }),
  fc.record({ do: fc.constant('delete' as const), name: names }),
  fc.record({ do: fc.constant('grow' as const), name: names }),
  fc.record({ do: fc.constant('configure' as const), name: names, node, ms: fc.nat({ max: 3 }) }),
  fc.record({ do: fc.constant('register' as const), node, disk: fc.nat({ max: 1 }) }),
  fc.record({ do: fc.constant('fence' as const), node, isFenced: fc.boolean() }),
  fc.record({ do: fc.constant('unregister' as const), node }),
  fc.record({ do: fc.constant('report' as const), name: names, node, epoch: fc.nat({ max: 5 }) }),
  fc.record({ do: fc.constant('move' as const), name: names, to: fc.uniqueArray(node, { minLength: 1 }) }),
  fc.record({ do: fc.constant('raise' as const) }),
  fc.record({ do: fc.constant('ids' as const) }),
)
type Step = typeof step extends fc.Arbitrary<infer Value> ? Value : never

function runStep(cluster: MetadataCluster, action: Step): unknown {
  switch (action.do) {
    case 'create':
      return (
        cluster.state.topics.has(action.name) || cluster.create(action.name, { partitionCount: action.count })
      )
    case 'delete':
      return cluster.submit({ kind: 'delete-topics', topics: [{ name: action.name }] })
    case 'grow': {
      const count = 1 + (cluster.state.topics.get(action.name)?.partitions.length ?? 0)
      const topics = [{ name: action.name, count, assignment: null }]
      return cluster.submit({ kind: 'create-partitions', topics, validateOnly: false })
    }
    case 'configure': {
      const value = String(action.ms)
      const set = (name: string) => [{ name, operation: action.ms === 0 ? 'delete' : 'set', value } as const]
      const topic = {
        resource: 'topic',
        name: action.name,
        replace: false,
        changes: set('retention.ms'),
      } as const
      const broker = { ...topic, resource: 'broker', name: '', changes: set('log.retention.ms') } as const
      const group = { ...topic, resource: 'group', changes: set('consumer.session.timeout.ms') } as const
      const alterations =
        action.node < 3 ? [topic] : [broker, { ...group, changes: group.changes.map(withLargerValue) }]
      return cluster.submit({ kind: 'alter-configs', alterations, validateOnly: false })
    }
    case 'register':
      cluster.approveReplacement(action.node)
      return cluster.register(action.node, { directoryId: directoryOf(`disk ${action.node} ${action.disk}`) })
    case 'fence':
      if (!cluster.state.brokers.has(action.node)) return null
      return cluster.fence(action.node, action.isFenced ? 'fence-broker' : 'unfence-broker')
    case 'unregister':
      return cluster.submit({ kind: 'unregister-broker', brokerId: action.node })
    case 'report':
      if (!cluster.state.topics.has(action.name) || !cluster.state.brokers.has(action.node)) return null
      return cluster.report(action.name, action.node, { leaderEpoch: action.epoch })
    case 'move':
      return cluster.move(action.name, action.to)
    case 'raise':
      return cluster.submit({ kind: 'reconcile-replicas' })
    case 'ids':
      return cluster.submit({ kind: 'allocate-producer-ids', brokerId: 1 })
  }
}

const withLargerValue = <Change extends { readonly value: string }>(change: Change): Change => ({
  ...change,
  value: `5000${change.value}`,
})

function roundTrip(event: MetadataEvent): MetadataEvent {
  const { key, value } = metadataEventCodec.encode(event)
  return metadataEventCodec.decode(key, value)!
}

/** Runs the steps on a two-broker cluster and returns the resulting events. */
function eventsOf(steps: readonly Step[]): readonly MetadataEvent[] {
  const cluster = MetadataCluster.of(['a', 'b'])
  for (const action of steps) runStep(cluster, action)
  return cluster.events
}

/** The observable contents of a metadata state, for comparisons. */
function contents(state: MetadataState) {
  return {
    topics: new Map(state.topics),
    brokers: new Map(state.brokers),
    brokerConfigs: new Map(state.configs.broker),
    groupConfigs: new Map(state.configuredGroups),
    given: state.lastIssued,
    nextProducerId: state.nextProducerId,
    partitionCount: state.partitionCount,
  }
}

/**
 * Rebuilds the metadata from change notifications. Reads the image only for config changes, which carry no
 * values.
 */
class ChangeSubscriber {
  readonly topics = new Map<string, TopicImage>()
  readonly #ids = new Map<Uuid, TopicImage>()
  readonly brokers = new Map<number, unknown>()
  readonly brokerConfigs = new Map<string, unknown>()
  readonly groupConfigs = new Map<string, unknown>()

  onChange(change: MetadataChange, image: MetadataState): void {
    switch (change.kind) {
      case 'topic-created':
        expect(this.topics.has(change.topic.name), 'the name was free').toBe(false)
        this.#putTopic(change.topic)
        return
      case 'topic-deleted':
        expect(this.#ids.delete(change.topic.id), 'the topic was known').toBe(true)
        this.topics.delete(change.topic.name)
        return
      case 'partitions-added':
        expect(this.topics.get(change.topic.name)!.partitions).toHaveLength(change.from)
        this.#putTopic(change.topic)
        return
      case 'topic-configs-changed':
        this.#putTopic(change.topic)
        return
      case 'replicas-changed':
      case 'partitions-reported':
        for (const { topic } of change.topics) this.#putTopic(topic)
        return
      case 'broker-registered':
      case 'fencing-changed':
        this.brokers.set(change.broker.id, change.broker)
        return
      case 'broker-unregistered':
        expect(this.brokers.delete(change.broker.id), 'the broker was known').toBe(true)
        return
      case 'broker-configs-changed':
        setOrDelete(this.brokerConfigs, change.name, image.brokerConfigs(change.name))
        return
      case 'group-configs-changed':
        setOrDelete(this.groupConfigs, change.name, image.groupConfigs(change.name))
        return
    }
  }

  #putTopic(topic: TopicImage): void {
    this.topics.set(topic.name, topic)
    this.#ids.set(topic.id, topic)
  }

  get contents() {
    const { topics, brokers, brokerConfigs, groupConfigs } = this
    return { topics, brokers, brokerConfigs, groupConfigs }
  }
}

function setOrDelete(
  configsByName: Map<string, unknown>,
  name: string,
  configs: ReadonlyMap<string, string>,
): void {
  if (configs.size === 0) configsByName.delete(name)
  else configsByName.set(name, configs)
}

describe('for any sequence of metadata commands', () => {
  const steps = fc.array(step, { maxLength: 60, size: 'max' })
  const percent = fc.nat({ max: 100 })

  it('the image diff brings a subscriber that missed changes to the same state as one that got them all', () => {
    fc.assert(
      fc.property(steps, percent, percent, (all, from, to) => {
        const events = eventsOf(all)
        const [start, end] = [from, to]
          .sort((a, b) => a - b)
          .map((at) => Math.floor((events.length * at) / 100))
        const image = new MetadataState(CLUSTER_ID, 1)
        const staleImage = new MetadataState(CLUSTER_ID, 1)
        const reference = new ChangeSubscriber()
        const patched = new ChangeSubscriber()
        const catchUp = (): void => {
          for (const change of diffImages(staleImage, image)) patched.onChange(change, image)
          expect(patched.contents).toEqual(reference.contents)
        }
        for (const [at, event] of events.entries()) {
          if (at === end) catchUp()
          const change = image.apply(event)
          if (at < start!) staleImage.apply(event)
          if (change === null) continue
          reference.onChange(change, image)
          if (at < start! || at >= end!) patched.onChange(change, image)
        }
        if (end === events.length) catchUp()
        expect(patched.contents).toEqual(reference.contents)
        expect(contents(image)).toMatchObject(reference.contents)
        expect([...diffImages(image, image)]).toEqual([])
      }),
      { numRuns: 200 },
    )
  })

  it('a replay from a checkpoint at any position gives the same state', () => {
    const createMachine = () => {
      const machine = new MetadataMachine(CLUSTER_ID, BrokerOptions.from({}))
      const apply = (event: MetadataEvent): void => machine.apply(roundTrip(event))
      return { apply, checkpoint: () => machine.checkpoint(), state: machine.state }
    }
    fc.assert(
      fc.property(steps, percent, fc.nat({ max: 4 }), (all, at, slice) => {
        const events = eventsOf(all)
        const start = Math.floor((events.length * at) / 100)
        const { original, replayed } = replayFromCheckpoint<MetadataEvent, ReturnType<typeof createMachine>>(
          createMachine,
          events,
          start,
          slice,
        )
        expect(contents(replayed.state)).toEqual(contents(original.state))
      }),
      { numRuns: 200 },
    )
  })
})
