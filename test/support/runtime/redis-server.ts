import { startChild } from './child-process.ts'
import { freePorts } from './free-ports.ts'
import { testDirectory } from './test-directory.ts'

/** Starts a Redis server without persistence, to compare with. */
export async function startRedisServer(): Promise<{ url: string; kill(): Promise<void> }> {
  const port = (await freePorts(1))[0]!
  const args = ['--bind', '127.0.0.1', '--port', `${port}`, '--save', '', '--dir', testDirectory()]
  const { child } = await startChild('redis-server', args, { pattern: /Ready to accept/, withinMs: 30_000 })
  return { url: `redis://127.0.0.1:${port}/0`, kill: async () => void (await child.kill('SIGKILL')) }
}
