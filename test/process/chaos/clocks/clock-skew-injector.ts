import { spawnSync } from 'node:child_process'
import { closeSync, openSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../../../support/runtime/package-root.ts'
import { ClockShifts } from './clock-shifts.ts'

/** Controls the wall clock of each broker process. */
export interface Clocks {
  /** The environment variables that enable clock control for a broker. */
  environmentOf(broker: number): Readonly<Record<string, string>>
  /** Sets a broker's clock offset. A negative value puts the clock behind. */
  shift(broker: number, ms: number): void
  /** The offsets set so far. */
  readonly shifts: ClockShifts
}

const NANOSECONDS = 1_000_000n

/** Compiles the LD_PRELOAD library that shifts clocks. Returns null if gcc is unavailable. */
export function prepareClocks(directory: string): Clocks | null {
  const library = join(directory, 'shifted-clock.so')
  const source = join(packageRoot, 'test/process/chaos/clocks/shifted-clock.c')
  const { status } = spawnSync('gcc', ['-shared', '-fPIC', '-O2', '-o', library, source, '-ldl'])
  if (status !== 0) return null
  const fileOf = (broker: number): string => join(directory, `clock-${broker}`)
  const shifts = new ClockShifts()
  const shift = (broker: number, ms: number): void => {
    const nanoseconds = Buffer.alloc(8)
    nanoseconds.writeBigInt64LE(BigInt(ms) * NANOSECONDS)
    // Write in place: the broker has the file memory-mapped and would crash if it were truncated.
    const file = openSync(fileOf(broker), 'r+')
    writeSync(file, nanoseconds, 0, nanoseconds.length, 0)
    closeSync(file)
    shifts.set(broker, ms, Date.now())
  }
  return {
    environmentOf(broker) {
      writeFileSync(fileOf(broker), Buffer.alloc(8), { flag: 'a' })
      return { LD_PRELOAD: library, CLOCK_SHIFT_FILE: fileOf(broker) }
    },
    shift,
    shifts,
  }
}
