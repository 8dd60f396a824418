// A certificate is renewed in time, or the log says that it ends, not more than once a day.
using PgRaft.Consensus.Tests.Cluster;
using PgRaft.Consensus.Tests.Storage;
using PgRaft.Consensus.Transport.Security;
using PgRaft.Harness;
using Xunit;

namespace PgRaft.Consensus.Tests.Guards;

public sealed class CertificateWatchTests : IDisposable
{
    private const int Expires = 208;
    private readonly TemporaryDirectory _directory = new();
    private readonly LoggerFactoryForTests _log = new();
    private readonly Calendar _calendar = new();
    private readonly CertificateAuthority _authority = new("authority", days: 1000);
    private readonly TlsFiles _files;

    public CertificateWatchTests()
    {
        _files = new TlsFiles(_directory["crt"], _directory["key"], _directory["ca"]);
        File.WriteAllText(_files.AuthorityFile, _authority.Pem);
    }

    public void Dispose()
    {
        _authority.Dispose();
        _log.Dispose();
        _directory.Dispose();
    }

    [Fact]
    public void From_30_days_before_its_end_on_there_is_a_line_a_day_until_it_is_renewed()
    {
        Issue(days: 33);
        using var security = PeerSecurity.Load(null, _files, new(1, "127.0.0.1", 7001));
        security.Watch(_log, _calendar);
        _calendar.Pass(2);
        Assert.Empty(_log.Of(Expires));

        _calendar.Pass(5);
        Assert.Equal(5, _log.Of(Expires).Count);
        Assert.Contains("this node's certificate expires on 20", _log.Of(Expires)[0]);
        security.Reload(_files, _log);
        Assert.Equal(5, _log.Of(Expires).Count);

        _calendar.Pass(40);
        Assert.Equal(45, _log.Of(Expires).Count);
        Assert.Contains("certificate expired on 20", _log.Of(Expires)[^1]);

        Issue(days: 400);
        security.Reload(_files, _log);
        _calendar.Pass(1);
        Assert.Equal(45, _log.Of(Expires).Count);
    }

    [Fact]
    public void One_that_others_will_not_accept_is_said_at_once()
    {
        Issue(days: 365, address: "127.0.0.2");
        using var security = PeerSecurity.Load(null, _files, new(1, "127.0.0.1", 7001));
        security.Watch(_log, _calendar);

        Assert.Contains("is for 127.0.0.2, not for 127.0.0.1", Assert.Single(_log.Of(209)));
        Assert.Contains(_files.CertificateFile, Assert.Single(_log.Of(209)));
    }

    [Theory]
    [InlineData(90, 31, false)]
    [InlineData(90, 29, true)]
    [InlineData(7, 3, false)]
    [InlineData(7, 2, true)]
    [InlineData(365, -1, true)]
    public void Short_lives_are_renewed_in_their_last_third(int life, int left, bool endsSoon)
    {
        var now = DateTimeOffset.UnixEpoch;
        var certificate = new CertificateView(
            CertificateKind.Own, 1, now.AddDays(left - life), now.AddDays(left));

        Assert.Equal(endsSoon, certificate.ExpiresSoon(now));
    }

    [Fact]
    public void With_the_key_of_the_authority_it_is_renewed_after_half_of_its_validity()
    {
        Issue(days: 303);
        using var security = WatchWithKeyOf(_authority);
        var first = security.Certificates[0].ValidUntil;
        Assert.Empty(_log.Of(213));

        _calendar.Pass(2);

        Assert.True(SpinWait.SpinUntil(
            () => security.Certificates[0].ValidUntil > first.AddDays(290), 30_000));
        Assert.Null(security.Certificates[0].Trouble);
        Assert.Single(_log.Of(213));
    }

    [Fact]
    public void One_that_has_expired_while_the_member_was_down_is_renewed_at_its_start()
    {
        Issue(days: -10);

        using var security = WatchWithKeyOf(_authority);

        Assert.True(security.Certificates[0].ValidUntil > DateTimeOffset.UtcNow.AddDays(280));
        Assert.Empty(_log.Of(209));
        Assert.Empty(_log.Of(Expires));
    }

    [Fact]
    public void The_key_of_another_authority_leaves_the_certificate_as_it_is()
    {
        Issue(days: 10);
        string before = File.ReadAllText(_files.CertificateFile);
        using var another = new CertificateAuthority("authority");

        using var security = WatchWithKeyOf(another);

        Assert.Single(_log.Of(214));
        Assert.Equal(before, File.ReadAllText(_files.CertificateFile));
    }

    private PeerSecurity WatchWithKeyOf(CertificateAuthority authority)
    {
        var files = _files with { AuthorityKeyFile = _directory["ca.key"] };
        File.WriteAllText(files.AuthorityKeyFile, authority.KeyPem);
        var security = PeerSecurity.Load(null, files, new(1, "127.0.0.1", 7001));
        security.Watch(_log, _calendar);
        return security;
    }

    private void Issue(int days, string address = "127.0.0.1")
    {
        var (certificate, key) = _authority.Issue(
            new CertificateOptions { From = -300, Until = days - 0.5, Address = address });
        File.WriteAllText(_files.CertificateFile, certificate);
        File.WriteAllText(_files.KeyFile, key);
    }

    // Its timers are due once a day.
    private sealed class Calendar : TimeProvider
    {
        private DateTimeOffset _now = DateTimeOffset.UtcNow;
        private Action? _daily;

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override DateTimeOffset GetUtcNow() => _now;

        public override long GetTimestamp() => _now.Ticks;

        public override ITimer CreateTimer(
            TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            Assert.Equal((TimeSpan.FromDays(1), TimeSpan.FromDays(1)), (dueTime, period));
            _daily += () => callback(state);
            return TimeProvider.System.CreateTimer(
                callback, state, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        public void Pass(int days)
        {
            for (int i = 0; i < days; i++)
            {
                _now = _now.AddDays(1);
                _daily!();
            }
        }
    }
}
