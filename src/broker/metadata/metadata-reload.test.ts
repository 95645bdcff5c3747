import { describe, expect, it } from 'vitest'
import { MemoryMachineLog } from '../../../test/support/fakes/memory-state-machine-log.ts'
import { create, startMetadataNode, topic } from '../../../test/support/fixtures/metadata-fixture.ts'
import { advanceUntilSettled, nextTurn } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { ERROR_CODES } from '../../protocol/error-codes.ts'
import { batchRecordCount } from '../../protocol/record-batch.ts'

describe('metadata state machine after a failed append', () => {
  const settled = () => nextTurn()

  it('reloads from the log and accepts commands again', async () => {
    const log = new MemoryMachineLog()
    const environment = new ManualEnvironment()
    const node = await startMetadataNode(log, {}, 1, environment)
    await create(node, topic('a'))
    log.appendError = new Error('no space')
    expect(await node.createTopics([topic('b')], false)).toEqual({ rejected: 'unavailable' })
    log.appendError = null
    environment.advance(1_000)
    await settled()
    expect((await create(node, topic('c')))[0]!.errorCode).toBe(ERROR_CODES.NONE)
    expect([...node.image.topics.keys()]).toEqual(['a', 'c'])
  })

  it('emits an event that was uncommitted at the reload exactly once', async () => {
    const log = new MemoryMachineLog()
    const environment = new ManualEnvironment()
    const node = await startMetadataNode(log, {}, 1, environment)
    const changes: string[] = []
    node.subscribe((change) =>
      changes.push('topic' in change ? `${change.kind} ${change.topic.name}` : change.kind),
    )
    await create(node, topic('a'))
    log.isAutoCommitting = false
    const creating = node.createTopics([topic('b')], false)
    log.appendError = new Error('no space')
    const rejected = node.createTopics([topic('c')], false)
    expect([await creating, await rejected]).toEqual([
      { rejected: 'unavailable' },
      { rejected: 'unavailable' },
    ])
    log.appendError = null
    environment.advance(1_000)
    await settled()
    expect(changes).toEqual(['topic-created a'])
    log.commitTo()
    expect(changes).toEqual(['topic-created a', 'topic-created b'])
    expect([...node.image.topics.keys()]).toEqual(['a', 'b'])
  })

  it('emits no event twice, even from a batch that also contains part of a checkpoint', async () => {
    const log = new MemoryMachineLog()
    const environment = new ManualEnvironment()
    const node = await startMetadataNode(log, {}, 1, environment)
    const changes: string[] = []
    node.subscribe((change) => void ('topic' in change && changes.push(change.topic.name)))
    const names: string[] = []
    const createNext = async () => {
      names.push(`topic-${names.length}`)
      let created: unknown
      environment.inOneIteration(() => {
        created = create(node, topic(names.at(-1)!))
      })
      await created
    }
    do await createNext()
    while (batchRecordCount(log.batches.at(-1)!, 0) === 1)
    log.appendError = new Error('no space')
    expect(await node.createTopics([topic('lost')], false)).toEqual({ rejected: 'unavailable' })
    log.appendError = null
    environment.advance(1_000)
    await settled()
    await createNext()
    expect(changes).toEqual(names)
  })

  it('does not reload after it is closed', async () => {
    const log = new MemoryMachineLog()
    const environment = new ManualEnvironment()
    const node = await startMetadataNode(log, {}, 1, environment)
    log.appendError = new Error('no space')
    await node.createTopics([topic('a')], false)
    node.close()
    expect(environment.pendingTimers).toBe(0)
    expect(await node.createTopics([topic('a')], false)).toEqual({ rejected: 'unavailable' })
  })
})

it('registers a single broker whose first commit times out in a stall', async () => {
  const log = new MemoryMachineLog()
  const environment = new ManualEnvironment()
  log.isAutoCommitting = false
  const starting = startMetadataNode(log, {}, 1, environment)
  await nextTurn()
  environment.advance(6_000)
  await nextTurn()
  log.isAutoCommitting = true
  log.commitTo()
  expect((await advanceUntilSettled(environment, starting)).image.brokers.size).toBe(1)
})
