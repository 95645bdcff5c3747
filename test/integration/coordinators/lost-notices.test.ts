import { expect, it, onTestFinished, vi } from 'vitest'
import { ShareStateClient } from '../../../src/broker/share/state/share-state-client.ts'
import { ACCEPT, ShareStateFixture } from '../../support/fixtures/share-state-fixture.ts'

const CHANGES: Record<string, (queue: ShareStateFixture) => Promise<unknown>> = {
  AlterShareGroupOffsets: (queue) => queue.reset(0),
  DeleteShareGroupOffsets: (queue) =>
    queue.call('DeleteShareGroupOffsets', 0, { groupId: 'g', topics: [{ topicName: 'jobs' }] }),
  DeleteGroups: (queue) => queue.call('DeleteGroups', 2, { groupsNames: ['g'] }),
}

it.each(Object.keys(CHANGES))(
  '%s takes effect in new and open sessions if the leader is not notified',
  async (api) => {
    const spy = vi.spyOn(ShareStateClient.prototype, 'onInvalidated').mockReturnValue()
    onTestFinished(() => spy.mockRestore())
    const queue = await ShareStateFixture.start()
    await queue.configure({ 'share.auto.offset.reset': 'earliest' })
    await queue.produce(['a', 'b'])
    await queue.heartbeat(0)
    await queue.fetch()
    for (const keepsSession of [false, true]) {
      await queue.acknowledge(0, ACCEPT, ACCEPT)
      await queue.heartbeat(-1)
      await CHANGES[api]!(queue)
      await queue.heartbeat(0)
      expect(await queue.fetch(0, { keepsSession, maxWaitMs: keepsSession ? 2000 : 0 })).toEqual(['0-1#1'])
    }
  },
)
