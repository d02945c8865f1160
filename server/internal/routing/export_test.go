package routing

// LeaderPoll is for the tests that import package apitest, which imports this one.
const LeaderPoll = leaderPoll
