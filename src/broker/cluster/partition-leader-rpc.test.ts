import { expect, it } from 'vitest'
import { integerInRange, type PeerSchema } from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PartitionLeaderRpc } from './partition-leader-rpc.ts'

it('does not serve a request for a topic with the same name but a different ID', async () => {
  const routes = new Map<
    string,
    { shape: PeerSchema<object>; handler: (request: object) => Promise<unknown> }
  >()
  const peers = {
    serve: (name: string, shape: PeerSchema<object>, handler: (request: object) => Promise<unknown>) =>
      routes.set(name, { shape, handler }),
    request: async (_node: number, name: string, request: object) => {
      const { shape, handler } = routes.get(name)!
      expect(shape(request)).toBe(true)
      return handler(request)
    },
  } as unknown as PeerNetwork
  const currentTopicId = 'the topic by now' as Uuid
  const registry = { nodeId: 1, leaderNode: () => 2, get: () => ({ topicId: currentTopicId }) }
  const calls = new PartitionLeaderRpc(peers, registry as unknown as PartitionRegistry)
  calls.serve('double', integerInRange(0), async (_topic, _index, body) => 2 * body)
  expect(await calls.request('double', 'orders', 0, 4)).toBe(8)
  expect(await calls.request('double', 'orders', 0, 4, currentTopicId)).toBe(8)
  expect(await calls.request('double', 'orders', 0, 4, 'the one it was  ' as Uuid)).toBeNull()
})
