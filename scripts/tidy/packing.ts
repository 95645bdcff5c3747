import { type Finding, lineOf, type SourceFile } from './source-file.ts'

const PACKING = [
  { pattern: /\.\.\.\{/g, message: 'write these fields directly, without a spread' },
  {
    pattern: /\b(?:const|let) \[\w+(?:, \w+)+\] = \[(?:[^[\]\n]|\[[^[\]\n]*\])*\]$(?!\s*\.)/gm,
    message: 'declare one variable per statement',
  },
] as const

/** Finds constructs whose only purpose is to fit more code on a line. */
export function checkPacking({ path, code, lineStarts }: SourceFile): Finding[] {
  return PACKING.flatMap(({ pattern, message }) =>
    [...code.matchAll(pattern)].map(({ index }) => ({
      path,
      line: lineOf(lineStarts, index),
      rule: 'packing',
      message,
    })),
  )
}
