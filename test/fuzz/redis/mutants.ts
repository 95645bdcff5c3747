export const REDIS_MUTANTS = []
