/** Keeps the shipped time zone data from counting as old in tests that use the real clock and expect no warnings. */

import { createRequire } from 'node:module'

const data: { version: string } = createRequire(import.meta.url)('moment-timezone/data/packed/latest.json')
const year = new Date(Date.now() + 86_400_000).getUTCFullYear() - 1
if (Number.parseInt(data.version, 10) < year) data.version = `${year}a`
