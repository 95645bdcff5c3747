import { expect, it, onTestFinished, vi } from 'vitest'
import { SERVICES } from '../../../src/extensions/services.ts'
import { createLossMarker } from '../../../src/storage/wal/wal-marker.ts'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'

it('issues higher fencing tokens after a loss that includes the journal and the log of the locks', async () => {
  const locks = await SERVICES.find(({ manifest }) => manifest.name === 'locks')!.load()
  const broker = await MemoryBroker.withServices(locks.clone())
  onTestFinished(() => broker.stop())
  const acquire = async (owner: string): Promise<number> => {
    const response = await fetch(`${broker.httpUrl}/v1/locks/orders`, {
      method: 'PUT',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ owner, ttl_ms: 60_000 }),
    })
    expect(response.ok).toBe(true)
    return Number(((await response.json()) as { token: number }).token)
  }
  const first = await vi.waitFor(() => acquire('a'), { timeout: 50_000 })
  const disk = broker.fileSystem
  await broker.stop()
  for (const name of await disk.list('/data')) {
    if (name.startsWith('raft.')) await disk.unlink(`/data/${name}`)
    if (name.includes('locks')) await disk.removeDirectory(`/data/${name}`)
  }
  // `log repair --accept-loss` leaves this if the write-ahead log had records of the missing directories.
  await createLossMarker(disk, '/data')
  await broker.restart()
  expect(await vi.waitFor(() => acquire('b'), { timeout: 50_000 })).toBeGreaterThan(first)
})
