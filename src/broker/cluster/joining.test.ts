import { expect, it } from 'vitest'
import { keptLog } from '../../../test/support/kept-log.ts'
import { settled } from '../../../test/support/turns.ts'
import { ManualEnvironment } from '../../base/environment.ts'
import type { Network } from '../../base/network.ts'
import { MemoryFileSystem } from '../../storage/files/memory-file-system.ts'
import { BrokerOptions } from '../options/broker-options.ts'
import { identify } from './joining.ts'

it('a broker that waits for a cluster says why, once, and again after a minute', async () => {
  const environment = new ManualEnvironment()
  const { logger, lines } = keptLog('warn')
  const options = BrokerOptions.from({ 'peer.listener': '127.0.0.1:0', 'peer.join': 'mill.example:9192' })
  const network = { connect: () => Promise.reject(new Error('not there')) } as unknown as Network
  const fileSystem = new MemoryFileSystem()
  void identify({
    options,
    environment,
    logger,
    network,
    fileSystem,
    isMember: false,
    listensForClaims: false,
  })
  const countAfter = async (seconds: number): Promise<number> => {
    for (let halves = seconds * 2; halves > 0; halves--) {
      await settled()
      environment.advance(500)
    }
    return lines.length
  }
  expect(await countAfter(1)).toBe(0)
  expect(await countAfter(50)).toBe(1)
  expect(lines[0]).toMatch(
    /no broker responded; check that the address is a running broker's --peer address address=mill.example:9192/,
  )
  expect(await countAfter(10)).toBe(2)
})

it('a broker that restarts while it waits for a cluster keeps its directory ID', async () => {
  const options = BrokerOptions.from({ 'peer.listener': '127.0.0.1:0', 'peer.join': 'mill.example:9192' })
  const network = { connect: () => new Promise(() => {}) } as unknown as Network
  const fileSystem = new MemoryFileSystem()
  const setting = { options, environment: new ManualEnvironment(), logger: keptLog('warn').logger }
  const idAfterStart = async (): Promise<string> => {
    void identify({ ...setting, network, fileSystem, isMember: false, listensForClaims: false })
    await settled()
    return String(fileSystem.peek(`${options.dataDirectory}/joining-directory-id`))
  }
  const first = await idAfterStart()
  expect(first).toHaveLength(22)
  expect(await idAfterStart()).toBe(first)
})
