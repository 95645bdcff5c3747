import { platform, setPriority } from 'node:os'
import { parentPort } from 'node:worker_threads'
import { saltPasswordSync } from '../../protocol/scram/keys.ts'
import { HASH_WORKER_READY, type HashTask } from './password-hasher.ts'

/**
 * The `nice` value of the hashing thread. Under contention it gets about a tenth of a normal thread's CPU
 * time.
 */
const NICENESS = 10

// On other platforms, this call would lower the priority of the whole process.
if (platform() === 'linux') setPriority(0, NICENESS)
parentPort?.on('message', ({ mechanism, password, salt, iterations }: HashTask) => {
  parentPort?.postMessage(saltPasswordSync(mechanism, password, salt, iterations))
})
parentPort?.postMessage(HASH_WORKER_READY)
