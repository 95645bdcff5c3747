import { signal } from '@preact/signals'
import type { Identity } from '../../sdk/http/client.ts'

/** The latest response of `GET /v1/me`. The shell renders no page until it has set this signal. */
export const identity = signal({} as Identity)
