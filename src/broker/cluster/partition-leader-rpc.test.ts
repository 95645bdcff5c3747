import { expect, it } from 'vitest'
import { settled } from '../../../test/support/runtime/wait.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import { integerInRange, type PeerSchema } from '../../base/peer-schemas.ts'
import type { Uuid } from '../../base/uuid.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'
import type { FrameConnection } from '../peers/frame-connection.ts'
import type { PeerNetwork } from '../peers/peer-network.ts'
import { PeerRequests } from '../peers/peer-requests.ts'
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

it('fails a request to a paused leader once another broker has taken over', async () => {
  const environment = new ManualEnvironment()
  const silent = { isClosed: false, bufferedBytes: 0, send() {} } as unknown as FrameConnection
  const requests = new PeerRequests(silent, environment, { byName: new Map(), onError() {} }, 2)
  const request: PeerNetwork['request'] = (_node, ...rest) => requests.request(...rest)
  const leaders: (number | null)[] = [2, 2]
  const registry = { nodeId: 1, leaderNode: (_topic: string, index: number) => leaders[index] }
  const calls = new PartitionLeaderRpc({ request } as PeerNetwork, registry as unknown as PartitionRegistry)
  const failed: number[] = []
  const poll = (index: number) =>
    calls.requestMachine('jobs', index, {}, 'user ann')!.then((response) => {
      expect(response).toBeUndefined()
      failed.push(index)
    })
  const tickAfter = async (ms: number) => {
    environment.advance(ms)
    requests.tick()
    await settled()
    return failed
  }
  void poll(0)
  void poll(1)
  expect(await tickAfter(1_000)).toEqual([])
  leaders[0] = 3
  // After a handover, the response may still be on its way.
  expect(await tickAfter(100)).toEqual([])
  leaders[1] = null
  expect(await tickAfter(1_000)).toEqual([0])
})
