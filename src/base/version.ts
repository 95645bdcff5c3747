/**
 * The Millrace version, for `--version` and metrics. It must match package.json, which
 * src/cli/program.slow.test.ts checks.
 */
export const VERSION = '0.1.0'
