import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { expect, it, onTestFinished } from 'vitest'
import { silentLogger } from '../../../base/logger.ts'
import type { BrokerProcess } from './broker-process.ts'
import { SharedListeners } from './shared-listeners.ts'

// Only Linux has the address 127.0.0.2 by default.
it.runIf(process.platform === 'linux')(
  'limits the connections that wait for a busy process, and keeps places for other clients',
  async () => {
    const waiting: { readonly socket: Socket; readonly confirm: () => void }[] = []
    const handOff = (socket: Socket) => new Promise<void>((confirm) => waiting.push({ socket, confirm }))
    const listeners = new SharedListeners([{ handOff } as unknown as BrokerProcess], silentLogger, 4)
    const address = await listeners.open({ host: '127.0.0.1', port: 0 }, () => ({ host: '', port: 1 }))
    onTestFinished(() => {
      for (const { socket } of waiting) socket.destroy()
      listeners.close()
    })
    const connectFrom = (localAddress: string) => connect({ ...address, localAddress }).resume()
    const hosts = () => waiting.map(({ socket }) => socket.remoteAddress)

    await Promise.race([1, 2, 3].map(() => once(connectFrom('127.0.0.1'), 'close')))
    connectFrom('127.0.0.2')
    await expect.poll(hosts).toEqual(['127.0.0.1', '127.0.0.1', '127.0.0.2'])
    waiting[0]!.confirm()
    connectFrom('127.0.0.1')
    await expect.poll(hosts).toHaveLength(4)
  },
)
