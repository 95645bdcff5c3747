import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import {
  CLUSTER_ID,
  create,
  DIRECTORY_ID,
  startMetadataNode,
  topic,
} from '../../../test/support/fixtures/metadata-fixture.ts'
import { deferred, promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { silentLogger } from '../../base/logger.ts'
import type { Uuid } from '../../base/uuid.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { SUPPORTED_FEATURE_RANGES } from './features.ts'
import type { MetadataCommand, OutcomeOf } from './metadata-command.ts'
import { type ControllerClient, MetadataNode } from './metadata-node.ts'

/** Creates a metadata node that forwards its commands to a remote controller. */
function createFollower(leader: Pick<ControllerClient, 'submit'>) {
  const controller = { waitUntilAppliedBy: async () => {}, ...leader, voters: [], canReachQuorum: true }
  const environment = new ManualEnvironment()
  const options = BrokerOptions.from({})
  const logger = silentLogger
  const nodeOptions = {
    clusterId: CLUSTER_ID,
    directoryId: DIRECTORY_ID,
    options,
    environment,
    logger,
    controllerClient: controller,
  }
  return { environment, node: new MetadataNode(nodeOptions) }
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
  peerAddress: null,
  isFenced: false,
  features: [],
}

describe('a broker with a remote controller', () => {
  it('retries its registration until a controller is available', async () => {
    const submitted: MetadataCommand[] = []
    const { environment, node } = createFollower({
      submit: async (command) => {
        submitted.push(command)
        return submitted.length < 3 ? { rejected: 'unavailable' } : { outcome: registered, endOffset: 1 }
      },
    })
    const registering = node.register()
    await promisesSettled()
    expect(submitted).toHaveLength(1)
    for (let count = 0; count < 2; count++) {
      environment.advance(500)
      await promisesSettled()
    }
    expect(submitted).toHaveLength(3)
    node.applyCommitted([{ kind: 'broker-registered', broker }], 1)
    await registering
    expect(node.brokerEpoch).toBe(7)
  })

  it('rejects a command as unavailable if the local image does not catch up in time', async () => {
    const outcome = { kind: 'delete-topics' as const, topics: [] }
    const { environment, node } = createFollower({ submit: async () => ({ outcome, endOffset: 5 }) })
    const late = node.submit({ kind: 'delete-topics', topics: [] })
    await promisesSettled()
    environment.advance(10_000)
    expect(await late).toEqual({ rejected: 'unavailable' })
    const inTime = node.submit({ kind: 'delete-topics', topics: [] })
    await promisesSettled()
    node.applyCommitted([], 5)
    expect(await inTime).toEqual(outcome)
    expect(environment.pendingTimers).toBe(0)
  })

  it('rejects pending commands on close', async () => {
    const outcome = { kind: 'delete-topics' as const, topics: [] }
    const { environment, node } = createFollower({ submit: async () => ({ outcome, endOffset: 5 }) })
    const submitted = node.submit({ kind: 'delete-topics', topics: [] })
    await promisesSettled()
    node.close()
    expect(await submitted).toEqual({ rejected: 'unavailable' })
    expect(environment.pendingTimers).toBe(0)
  })
})

describe('the controller', () => {
  it('keeps processing commands after its own registration is rejected', async () => {
    const { node } = createFollower({ submit: async () => null })
    await node.becomeController(new MemoryMachineLog())
    await node.register()
    const addresses = { rack: null, endpoints: [], peerAddress: null }
    const rest = { incarnation: DIRECTORY_ID, ...addresses, features: SUPPORTED_FEATURE_RANGES }
    const register = (brokerId: number) =>
      node.submit({
        kind: 'register-broker',
        brokerId,
        directoryId: `another-one----${brokerId}` as Uuid,
        ...rest,
      })
    await register(2)
    await node.submit({ kind: 'fence-broker', brokerId: 1, brokerEpoch: node.brokerEpoch })
    await node.submit({ kind: 'unregister-broker', brokerId: 1 })
    await register(1)
    await expect(node.register()).rejects.toThrow('Broker id 1 is in use by another broker')
    expect((await create(node, topic('a')))[0]!.errorCode).toBe(ERROR_CODES.NONE)
  })

  it('publishes nothing if it loses leadership during the log replay', async () => {
    const source = new MemoryMachineLog()
    await create(await startMetadataNode(source), topic('a'), topic('b'))
    const replayGate = deferred<void>()
    class SlowLog extends MemoryMachineLog {
      override async replay(onBatch: (batch: Buffer) => void): Promise<void> {
        onBatch(this.batches[0]!)
        await replayGate.promise
        for (const batch of this.batches.slice(1)) onBatch(batch)
      }
    }
    const { node } = createFollower({ submit: async () => ({ rejected: 'unavailable' }) })
    const leading = node.becomeController(new SlowLog({ batches: source.batches }))
    const command = { kind: 'delete-topics' as const, topics: [] }
    expect(await node.submitLocal(command)).toEqual({ rejected: 'loading' })
    node.resign()
    replayGate.resolve()
    await leading
    expect(node.image.brokers.size + node.image.topics.size).toBe(0)
    expect(node.appliedEndOffset).toBe(Number.POSITIVE_INFINITY)
  })
})
