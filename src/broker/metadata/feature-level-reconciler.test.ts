import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { supportNextLevel, THIS_RELEASE_RANGES } from '../../../test/support/fakes/next-release.ts'
import { recordingLogger } from '../../../test/support/fakes/recording-logger.ts'
import { CLUSTER_ID } from '../../../test/support/fixtures/metadata-fixture.ts'
import { directoryOf } from '../../../test/support/fixtures/metadata-state-machine-fixture.ts'
import { promisesSettled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { FeatureLevelReconciler } from './feature-level-reconciler.ts'
import { releaseLevelOf, SUPPORTED_FEATURE_RANGES } from './features.ts'
import { MetadataNode } from './metadata-node.ts'

const DELAY_MS = 60_000

describe('FeatureLevelReconciler', () => {
  const environment = new ManualEnvironment()
  let metadata: MetadataNode
  let reconciler: FeatureLevelReconciler
  let isAutomatic: boolean
  let lines: readonly string[]

  /** Only the first of two brokers has been upgraded. It is the controller. */
  beforeEach(async () => {
    isAutomatic = true
    supportNextLevel()
    const captured = recordingLogger('info')
    lines = captured.lines
    metadata = new MetadataNode({
      clusterId: CLUSTER_ID,
      directoryId: directoryOf('disk 1'),
      options: BrokerOptions.from({}),
      environment,
      logger: captured.logger,
      controllerClient: null,
    })
    await metadata.becomeController(new MemoryMachineLog())
    await metadata.register()
    await registerSecond('old run', THIS_RELEASE_RANGES)
    const delayMs = () => DELAY_MS
    reconciler = new FeatureLevelReconciler({
      metadata,
      environment,
      logger: captured.logger,
      isAutomatic: () => isAutomatic,
      delayMs,
    })
  })
  afterEach(() => {
    reconciler.close()
    metadata.close()
  })

  const registerSecond = (incarnation = 'run', features = SUPPORTED_FEATURE_RANGES) =>
    metadata.submit({
      kind: 'register-broker',
      brokerId: 2,
      directoryId: directoryOf('disk 2'),
      incarnation: directoryOf(incarnation),
      rack: null,
      endpoints: [],
      peerAddress: null,
      features,
    })

  async function advance(ms: number): Promise<void> {
    for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 1000) {
      environment.advance(1000)
      await promisesSettled()
    }
  }

  const isFinalized = () => releaseLevelOf(metadata.image) === 3

  it('finalizes a level after all brokers have run the new release for the configured delay', async () => {
    await advance(2 * DELAY_MS)
    expect(isFinalized()).toBe(false)
    await registerSecond()
    await advance(DELAY_MS - 10_000)
    expect(isFinalized()).toBe(false)
    expect(lines.join()).toMatch(
      /roll back to the previous release until they are finalized.*millrace.version=3/,
    )
    // A broker restart resets the delay.
    await registerSecond('another run')
    await advance(DELAY_MS - 10_000)
    expect(isFinalized()).toBe(false)
    await advance(20_000)
    expect(isFinalized()).toBe(true)
  })

  it('waits while a broker is fenced or automatic finalization is disabled', async () => {
    await registerSecond()
    const { epoch } = metadata.image.brokers.get(2)!
    await metadata.submit({ kind: 'fence-broker', brokerId: 2, brokerEpoch: epoch })
    await advance(2 * DELAY_MS)
    expect(isFinalized()).toBe(false)
    isAutomatic = false
    await metadata.submit({ kind: 'unfence-broker', brokerId: 2, brokerEpoch: epoch })
    await advance(2 * DELAY_MS)
    expect(isFinalized()).toBe(false)
    isAutomatic = true
    await advance(20_000)
    expect(isFinalized()).toBe(true)
  })
})
