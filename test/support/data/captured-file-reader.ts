import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../runtime/package-root.ts'

/** Returns the lines of a file in `test/support/captured/`, without comments and empty lines. */
export function capturedText(name: string): string[] {
  return readFileSync(join(packageRoot, 'test/support/captured', `${name}.txt`), 'utf8')
    .split('\n')
    .filter((line) => line !== '' && !line.startsWith('#'))
}

/**
 * Returns the lines of a captured file, split into fields. Captured bytes are in the last field, in base64.
 */
export function capturedLines(name: string): string[][] {
  return capturedText(name).map((line) => line.split(/[ \t]/))
}

/** Parses a captured file whose lines each hold a name and base64 bytes. */
export function capturedBytes(name: string): Map<string, Buffer> {
  return new Map(capturedLines(name).map(([entry, base64]) => [entry!, Buffer.from(base64!, 'base64')]))
}
