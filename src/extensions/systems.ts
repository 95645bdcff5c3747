import type { System } from '../machine/system/system.ts'
import { counters } from './counters/system.ts'
import { delayed } from './delayed/system.ts'
import { locks } from './locks/system.ts'
import { rateLimiter } from './rate-limiter/system.ts'
import { scheduler } from './scheduler/system.ts'
import { webhooks } from './webhooks/system.ts'

/** The systems on the log that every broker hosts. docs/internals/systems.md says how one is written; a line here is all that it takes beside its folder. */
export const SYSTEMS: readonly System[] = [rateLimiter, counters, locks, delayed, scheduler, webhooks]
