import fc from 'fast-check'

/**
 * Seeds fast-check from `MILLRACE_SEED` (default 1), so that property tests are reproducible. Set another
 * seed for other inputs.
 */
fc.configureGlobal({ seed: Number(process.env['MILLRACE_SEED'] ?? 1) })

export default fc
