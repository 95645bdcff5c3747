import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/memory-machine-log.ts'
import { CLUSTER_ID, create, DIRECTORY_ID, startedOn, topic } from '../../../test/support/metadata-rig.ts'
import { manual, promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { OWN_RANGES } from './features.ts'
import type { MetadataCommand, OutcomeOf } from './metadata-command.ts'
import { type MetadataLeader, MetadataNode } from './metadata-node.ts'

/** The metadata of a broker, where another one decides. */
function following(leader: Pick<MetadataLeader, 'submit'>) {
  const elsewhere = { shownBy: async () => {}, ...leader, voters: [] }
  const environment = new ManualEnvironment()
  const options = BrokerOptions.from({})
  const logger = silentLogger
  const setting = {
    clusterId: CLUSTER_ID,
    directoryId: DIRECTORY_ID,
    options,
    environment,
    logger,
    elsewhere,
  }
  return { environment, node: new MetadataNode(setting) }
}

const registered: OutcomeOf<'register-broker'> = {
  kind: 'register-broker',
  errorCode: ERROR_CODES.NONE,
  message: null,
  brokerId: 1,
  epoch: 7,
}

const broker = {
  id: 1,
  incarnation: DIRECTORY_ID,
  epoch: 7,
  rack: null,
  endpoints: [],
  directoryId: DIRECTORY_ID,
  firstDirectoryId: DIRECTORY_ID,
  peerAddress: null,
  isFenced: false,
  features: [],
}

describe('a broker whose metadata are led elsewhere', () => {
  it('waits with its registration until somebody leads them', async () => {
    const asked: MetadataCommand[] = []
    const { environment, node } = following({
      submit: async (command) => {
        asked.push(command)
        return asked.length < 3 ? { refused: 'unavailable' } : { outcome: registered, endOffset: 1 }
      },
    })
    const registering = node.register()
    await promisesSettled()
    expect(asked).toHaveLength(1)
    for (let count = 0; count < 2; count++) {
      environment.advance(500)
      await promisesSettled()
    }
    expect(asked).toHaveLength(3)
    node.follow([{ kind: 'broker-registered', broker }], 1)
    await registering
    expect(node.brokerEpoch).toBe(7)
  })

  it('tells who asked that it is not known what came of a command when its image stands still', async () => {
    const outcome = { kind: 'delete-topics' as const, topics: [] }
    const { environment, node } = following({ submit: async () => ({ outcome, endOffset: 5 }) })
    const late = node.submit({ kind: 'delete-topics', topics: [] })
    await promisesSettled()
    environment.advance(10_000)
    expect(await late).toEqual({ refused: 'unavailable' })
    const inTime = node.submit({ kind: 'delete-topics', topics: [] })
    await promisesSettled()
    node.follow([], 5)
    expect(await inTime).toEqual(outcome)
    expect(environment.pendingTimers).toBe(0)
  })

  it('is not kept from stopping by what it waits for', async () => {
    const outcome = { kind: 'delete-topics' as const, topics: [] }
    const { environment, node } = following({ submit: async () => ({ outcome, endOffset: 5 }) })
    const asked = node.submit({ kind: 'delete-topics', topics: [] })
    await promisesSettled()
    node.close()
    expect(await asked).toEqual({ refused: 'unavailable' })
    expect(environment.pendingTimers).toBe(0)
  })
})

describe('a broker that leads the metadata', () => {
  it('goes on deciding when it is refused itself', async () => {
    const { node } = following({ submit: async () => null })
    await node.lead(new MemoryMachineLog())
    await node.register()
    const addresses = { rack: null, endpoints: [], peerAddress: null }
    const rest = { incarnation: DIRECTORY_ID, ...addresses, features: OWN_RANGES }
    const register = (brokerId: number) =>
      node.submit({
        kind: 'register-broker',
        brokerId,
        directoryId: `another-one----${brokerId}` as Uuid,
        ...rest,
      })
    await register(2)
    await node.submit({ kind: 'fence-broker', brokerId: 1, brokerEpoch: node.brokerEpoch })
    await register(1)
    await expect(node.register()).rejects.toThrow('Broker id 1 is in use by another broker')
    expect((await create(node, topic('a')))[0]!.errorCode).toBe(ERROR_CODES.NONE)
  })

  it('shows nothing of a log that it has lost while it was read', async () => {
    const source = new MemoryMachineLog()
    await create(await startedOn(source), topic('a'), topic('b'))
    const half = manual<void>()
    class SlowLog extends MemoryMachineLog {
      override async replay(each: (batch: Buffer) => void): Promise<void> {
        each(this.batches[0]!)
        await half.promise
        for (const batch of this.batches.slice(1)) each(batch)
      }
    }
    const { node } = following({ submit: async () => ({ refused: 'unavailable' }) })
    const leading = node.lead(new SlowLog({ batches: source.batches }))
    const command = { kind: 'delete-topics' as const, topics: [] }
    expect(await node.decideHere(command)).toEqual({ refused: 'loading' })
    node.resign()
    half.resolve()
    await leading
    expect(node.image.brokers.size + node.image.topics.size).toBe(0)
    expect(node.shownEnd).toBe(Number.POSITIVE_INFINITY)
  })
})
