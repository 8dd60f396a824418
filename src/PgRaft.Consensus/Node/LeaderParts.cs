// Makes the parts for what only a leader does, or is asked to do.
// Threading: made before the engine starts. Failure: none.
using PgRaft.Consensus.Leadership;
using PgRaft.Consensus.Membership;

namespace PgRaft.Consensus.Node;

/// <summary>The parts of a leader.</summary>
internal sealed class LeaderParts
{
    public LeaderParts(NodeSetup setup, MemberParts member, ConfigurationHistory configurations)
    {
        var (options, life, logger) = (setup.Options, setup.Life, setup.Logger);
        var (log, loop, client) = (member.Log, member.Loop, member.Client);
        Proposals = new Proposals(
            log, loop, member.Versions, setup.StateMachine, setup.Meters, client);
        Reads = new Reads(loop, log, member.Applier, client);
        End = new LeadershipEnd(
            options, log, loop, member.Active, member.Others, Proposals,
            member.History, life, logger);
        var resignation = new Resignation(
            options, log, member.Engine, loop, member.Disk, member.Candidacy, End,
            life, logger);
        loop.Confirmed += resignation.CheckDisk;
        loop.TermEnds += (term, laterTerm) => _ = resignation.GiveUpAsync(term, laterTerm);
        Leadership = new OwnLeadership(
            setup.SelfId, log, member.Applier, loop, resignation, End,
            setup.Meters, life, logger);
        var turn = new ChangeTurn(configurations, log);
        var catchUp = new CatchUp(options, log, loop);
        var majority = new MajorityCheck(
            options, log, configurations, member.Others, loop, Reads, client,
            life.Stopping);
        Changes = new MemberChanges(
            options, loop, log, configurations, member.Active, member.Others, member.Peers,
            majority,
            new PlaceCheck(options, configurations, member.Peers, majority),
            new Admission(
                options, log, configurations, member.Keeper, member.Others, loop, catchUp),
            turn, client, logger);
        Transfer = new LeadershipTransfer(
            options, loop, log, member.Others, Proposals, catchUp, turn, client,
            member.Campaign, resignation, life, logger);
        Yield = new LeadershipYield(
            setup.SelfId, loop, turn, majority, Transfer, End, resignation, client);
    }

    public Proposals Proposals { get; }

    public Reads Reads { get; }

    public OwnLeadership Leadership { get; }

    public LeadershipEnd End { get; }

    public MemberChanges Changes { get; }

    public LeadershipTransfer Transfer { get; }

    public LeadershipYield Yield { get; }
}
