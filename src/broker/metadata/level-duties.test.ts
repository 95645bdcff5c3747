import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { MemoryMachineLog } from '../../../test/support/memory-machine-log.ts'
import { directoryOf } from '../../../test/support/metadata-cluster.ts'
import { CLUSTER_ID } from '../../../test/support/metadata-rig.ts'
import { promisesSettled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { encodeBatch } from '../../protocol/records.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { isAtLevel, OWN_RANGES } from './features.ts'
import { LevelDuties } from './level-duties.ts'
import { metadataEventCodec } from './metadata-event.ts'
import { MetadataNode } from './metadata-node.ts'

const DELAY_MS = 60_000

describe('levels that every broker has', () => {
  const environment = new ManualEnvironment()
  let metadata: MetadataNode
  let duties: LevelDuties
  let isAutomatic: boolean
  let lines: readonly string[]

  /** Two brokers that a release without levels has registered; the first has the new release by now, and leads. */
  beforeEach(async () => {
    isAutomatic = true
    const kept = keptLog('info')
    lines = kept.lines
    metadata = new MetadataNode({
      clusterId: CLUSTER_ID,
      directoryId: directoryOf('disk 1'),
      options: BrokerOptions.from({}),
      environment,
      logger: kept.logger,
      elsewhere: null,
    })
    const log = new MemoryMachineLog()
    for (const id of [1, 2]) {
      const directoryId = directoryOf(`disk ${id}`)
      const identity = { id, incarnation: directoryId, epoch: id, directoryId, firstDirectoryId: directoryId }
      const broker = {
        ...identity,
        rack: null,
        endpoints: [],
        peerAddress: null,
        isFenced: false,
        features: [],
      }
      log.append(encodeBatch({ records: [metadataEventCodec.encode({ kind: 'broker-registered', broker })] }))
    }
    await metadata.lead(log)
    await metadata.register()
    const delayMs = () => DELAY_MS
    duties = new LevelDuties({
      metadata,
      environment,
      logger: kept.logger,
      isAutomatic: () => isAutomatic,
      delayMs,
    })
  })
  afterEach(() => {
    duties.close()
    metadata.close()
  })

  const registerSecond = (incarnation = 'run') =>
    metadata.submit({
      kind: 'register-broker',
      brokerId: 2,
      directoryId: directoryOf('disk 2'),
      incarnation: directoryOf(incarnation),
      rack: null,
      endpoints: [],
      peerAddress: null,
      features: OWN_RANGES,
    })

  async function pass(ms: number): Promise<void> {
    for (let passed = 0; passed < ms; passed += 1000) {
      environment.advance(1000)
      await promisesSettled()
    }
  }

  const isFinalised = () => isAtLevel(metadata.image, 1)

  it('are finalised by themselves when all have run for a while', async () => {
    await pass(2 * DELAY_MS)
    expect(isFinalised()).toBe(false)
    await registerSecond()
    await pass(DELAY_MS - 10_000)
    expect(isFinalised()).toBe(false)
    expect(lines.join()).toMatch(
      /roll back to the previous release until they are finalized.*millrace.version=1/,
    )
    // One that starts again has not run well.
    await registerSecond('another run')
    await pass(DELAY_MS - 10_000)
    expect(isFinalised()).toBe(false)
    await pass(20_000)
    expect(isFinalised()).toBe(true)
  })

  it('wait while a broker is not heard, and as long as they are held back', async () => {
    await registerSecond()
    const { epoch } = metadata.image.brokers.get(2)!
    await metadata.submit({ kind: 'fence-broker', brokerId: 2, brokerEpoch: epoch })
    await pass(2 * DELAY_MS)
    expect(isFinalised()).toBe(false)
    isAutomatic = false
    await metadata.submit({ kind: 'unfence-broker', brokerId: 2, brokerEpoch: epoch })
    await pass(2 * DELAY_MS)
    expect(isFinalised()).toBe(false)
    isAutomatic = true
    await pass(20_000)
    expect(isFinalised()).toBe(true)
  })
})
