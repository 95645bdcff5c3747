import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { play } from './raft-scenario.ts'

/** Each transcript is a script with its expected output. MILLRACE_UPDATE=1 regenerates the output. */
const folder = new URL('.', import.meta.url)
const isUpdate = process.env['MILLRACE_UPDATE'] === '1'

for (const name of readdirSync(folder).filter((file) => file.endsWith('.txt'))) {
  test(`raft transcript: ${name.replace('.txt', '').replaceAll('-', ' ')}`, () => {
    const file = new URL(name, folder)
    const transcript = readFileSync(file, 'utf8')
    const played = play(transcript)
    if (isUpdate) writeFileSync(file, played)
    else expect(played).toBe(transcript)
  })
}
