import { signal } from '@preact/signals'
import type { Identity } from '../../../sdk/javascript/src/client.ts'

/**
 * The current user's identity: the latest response of `GET /v1/me`. The console renders no page until this
 * signal is set.
 */
export const identity = signal({} as Identity)
